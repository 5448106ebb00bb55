import type { Edit } from "../../../scripts/mutants/mutant.ts";
import { plantedModule } from "../support/planted-core.ts";
import type { Search } from "./search.ts";

/**
 * Bundles the search with the core, in which `edits` are made. Private fields cannot be cloned, so
 * the bundle renames them to ordinary ones.
 */
export async function loadSearch(edits: readonly Edit[] = []): Promise<typeof Search> {
  const module = await plantedModule<{ readonly Search: typeof Search }>(
    "test/raft/search/search.ts",
    edits,
    (code) => code.replaceAll(/#(?=[a-z_])/gi, "$$"),
  );
  return module.Search;
}
