import { describe, expect, it } from "vitest";
import { SETTINGS } from "../../src/common/log-settings.ts";
import { fixedSettings } from "../../src/kafka/fixed-settings.ts";

describe("the fixed settings of a topic", () => {
  it("include none that a log stores, which would be described twice", () => {
    const fixed = fixedSettings(["n1"]);

    const both = SETTINGS.filter(({ key }) => fixed.has(key.replace(/^log\./, "")));

    expect(both).toEqual([]);
  });
});
