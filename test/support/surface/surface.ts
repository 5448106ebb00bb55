/** The names that programs can rely on, such as flags or keys, grouped by their owner. */
export class Surface {
  readonly #names = new Map<string, Set<string>>();

  /** Parses the output of {@link text}. */
  static parse(text: string): Surface {
    const surface = new Surface();
    for (const line of text.split("\n").filter((one) => one !== "")) {
      const [owner = "", names = ""] = line.split("\t");
      surface.add(owner, ...names.split(" "));
    }
    return surface;
  }

  add(owner: string, ...names: readonly string[]): void {
    const words = names.map((name) => name.replaceAll(/\s/g, "_"));
    if (words.length > 0) {
      this.#names.set(owner, new Set([...(this.#names.get(owner) ?? []), ...words]));
    }
  }

  /** Adds the keys of `value`, and of everything nested in it. */
  addKeys(owner: string, value: unknown): void {
    if (Array.isArray(value)) for (const item of value) this.addKeys(`${owner}[]`, item);
    else if (typeof value === "object" && value !== null) {
      for (const [key, item] of Object.entries(value)) {
        this.add(owner, key);
        this.addKeys(`${owner}.${key}`, item);
      }
    }
  }

  /** Returns the names that this surface has and `later` lacks. */
  missingIn(later: Surface): string[] {
    return [...this.#names].flatMap(([owner, names]) => {
      const gone = [...names].filter((name) => later.#names.get(owner)?.has(name) !== true);
      return gone.length === 0 ? [] : [`${owner}: ${gone.join(" ")}`];
    });
  }

  /** Returns a line for each owner, with a tab before its names. */
  text(): string {
    return [...this.#names]
      .map(([owner, names]) => `${owner}\t${[...names].toSorted().join(" ")}\n`)
      .toSorted()
      .join("");
  }
}
