import { readdirSync, readFileSync } from "node:fs";
import { expect, it } from "vitest";

const FOLDER = "src/view/page";
const read = (file: string) => readFileSync(`${FOLDER}/${file}`, "utf8");

/** Returns what the hue of a colour such as `b82b24` means, or undefined if it is grey. */
function meaningOf(hex: string): string | undefined {
  const [red = 0, green = 0, blue = 0] = Buffer.from(hex, "hex");
  const [x, y] = [red - (green + blue) / 2, (Math.sqrt(3) * (green - blue)) / 2];
  if (Math.hypot(x, y) < 20) return undefined;
  const hue = ((Math.atan2(y, x) * 180) / Math.PI + 360) % 360;
  if (hue < 15 || hue > 320) return "bad";
  return hue < 70 ? "warning" : hue < 180 ? "good" : "term";
}

it("gives each hue one meaning, in both themes", () => {
  const colours = [...read("page.css").matchAll(/--([a-z]+)[\w-]*: #(\w{6});/g)];
  expect(colours.length).toBeGreaterThan(20);
  for (const [line, name, hex = ""] of colours) expect(meaningOf(hex) ?? name, line).toBe(name);
});

it("lends the colour of a term to nothing else", () => {
  const files = readdirSync(FOLDER, { recursive: true, encoding: "utf8" });
  const styles = files.filter((file) => file.endsWith(".css"));
  expect(styles.filter((file) => read(file).includes("var(--term-"))).toEqual([]);
});
