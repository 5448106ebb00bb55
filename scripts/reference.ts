import { readFileSync, writeFileSync } from "node:fs";
import { SETTINGS, type Setting } from "../src/common/log-settings.ts";
import { CONFIG_KEYS, type ConfigKey } from "../src/node/config/keys.ts";
import { LAYOUT, meaningOf, SYNONYMS } from "../src/node/config/spellings.ts";
import { ALL_CHECKS } from "../src/testing/sim/checkers/index.ts";
import { metricsOn, metricsPage } from "./dashboard.ts";
import { repositoryPath } from "./support/repository-path.ts";

/**
 * Writes the tables of the manual that come from the code: `npm run tool -- reference`. A test
 * fails when a page is out of date.
 */

type Row = readonly string[];

function table(headings: Row, rows: readonly Row[]): string {
  const line = (cells: Row): string => `| ${cells.join(" | ")} |\n`;
  return `${line(headings)}${"|---".repeat(headings.length)}|\n${rows.map(line).join("")}`;
}

const code = (text: string): string => `\`${text}\``;

function settingRow({ key, flag, choices, fallback, fallbackNote, describe }: ConfigKey): Row {
  const values = choices === undefined ? "" : `: ${choices.map(code).join(", ")}`;
  const byDefault = fallback === undefined ? (fallbackNote ?? "") : code(fallback);
  return [code(key), code(`--${flag}`), byDefault, `${describe}${values}`];
}

function settingsTables(): string {
  const replicated = new Set<string>(SETTINGS.map(({ key }) => key));
  const ofNode = CONFIG_KEYS.filter(({ key }) => !replicated.has(key));
  const ofLog = CONFIG_KEYS.filter(({ key }) => replicated.has(key));
  return [
    table(["setting of a node", "flag", "default", "meaning"], ofNode.map(settingRow)),
    table(["replicated setting", "flag", "default", "meaning"], ofLog.map(settingRow)),
  ].join("\n");
}

function synonymsTable(): string {
  const rows = Object.entries({ ...SYNONYMS, ...LAYOUT })
    .filter(([name, key]) => name !== key)
    .map(([name, key]) => {
      const meaning = meaningOf(key);
      return [code(name), meaning?.type === "setting" ? code(meaning.key) : "no effect"];
    });
  return table(["name", "meaning in Balsa"], rows);
}

function valuesOf(setting: Setting): string {
  if (setting.kind === "choice") return setting.choices.map((one) => code(`"${one}"`)).join(", ");
  if (setting.kind === "switch") return "`true`, `false`";
  return setting.default === undefined ? `${setting.kind} or \`null\`` : setting.kind;
}

function librarySettingsTable(): string {
  const rows = SETTINGS.map((one) => [code(one.name), code(one.key), valuesOf(one)]);
  return table(["setting", "key in the configuration", "values"], rows);
}

async function metricsTable(): Promise<string> {
  const rows = metricsOn(await metricsPage())
    .toSorted((one, other) => (one.name < other.name ? -1 : 1))
    .map(({ name, kind, help }) => [code(name), kind, help]);
  return table(["metric", "type", "meaning"], rows);
}

function checksTable(): string {
  const rows = ALL_CHECKS.map(({ name, sentence }) => [code(name), sentence]);
  return table(["check", "what must hold"], rows);
}

type Tables = readonly (() => string | Promise<string>)[];

/** What stands between each pair of marks of a page. */
export const GENERATED: Readonly<Record<string, Tables>> = {
  "docs/reference/config.md": [settingsTables, synonymsTable],
  "docs/reference/admin-client.md": [librarySettingsTable],
  "docs/reference/metrics.md": [metricsTable],
  "docs/reference/checks.md": [checksTable],
};

const MARKED = /(<!-- npm run tool -- reference -->\n)[^]*?(<!-- end -->)/g;

/** The page with `tables` between its marks. */
export async function pageWith(path: string, tables: Tables): Promise<string> {
  const page = readFileSync(repositoryPath(path), "utf8");
  if (page.match(MARKED)?.length !== tables.length) {
    throw new Error(`${path} needs a pair of marks for each of its ${tables.length} tables`);
  }

  const texts = await Promise.all(tables.map(async (make) => make()));
  return page.replace(MARKED, (_, begin, end) => `${begin}\n${texts.shift()}\n${end}`);
}

if (import.meta.main) {
  for (const [path, tables] of Object.entries(GENERATED)) {
    writeFileSync(repositoryPath(path), await pageWith(path, tables));
  }
}
