import type { Page } from "playwright-core";
import { expect } from "vitest";
import { connect } from "../../../src/index.ts";
import { eventually } from "../../support/until.ts";

/** Parks two pages of jobs in the log `orders`, which the page shows, and tries its buttons. */
export async function manageQueue(page: Page, endpoints: readonly string[]): Promise<void> {
  await using client = await connect(endpoints.join());
  const log = client.log("orders");
  const { highWatermark: offset } = await log.offsets();
  const jobs = Array.from({ length: 52 }, (_, at) => ({ key: `<i>${at}`, value: "" }));
  await log.producer().appendBatch(jobs);
  const queue = log.queue("send", { from: { offset }, order: "key" });
  const options = { concurrency: 52, maxAttempts: 1, onFailure: () => undefined };
  const working = queue.work(() => Promise.reject(new Error("<b>refused</b>")), options);
  await eventually("parked jobs", async () => (await log.admin.queues())[0]?.parked === 52);
  await queue.close();
  await working;

  const button = (name: string) => page.getByRole("button", { name, exact: true });
  await page.getByRole("button", { name: "Overview" }).click();
  await button("send").click();
  await button("Next").click();
  const last = page.getByRole("row", { name: "<i>51 <b>refused</b>" });
  await last.getByRole("button", { name: "Retry" }).click();
  await last.getByText("waiting").waitFor();
  page.once("dialog", (dialog) => void dialog.accept());
  await last.getByRole("button", { name: "Drop" }).click();
  await last.waitFor({ state: "detached" });

  // The second half of the double click comes when Resume has taken the place of Pause.
  await button("Pause queue").click();
  await button("Resume queue").hover();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  expect(await page.locator(".job-tools [role=status]").innerText()).toMatch(/^Done: pause/);
  expect(await log.admin.queues()).toMatchObject([{ paused: true, parked: 51, waiting: 0 }]);
}
