const specimens: object[] = [];

/**
 * Keeps an object of a class whose other objects all die young. Otherwise each full collection of a
 * node drops V8's hidden class of them, and with it all code that was optimized for it
 * (docs/decisions/0023-a-node-sets-flags-of-v8.md).
 */
export function keepHiddenClass(specimen: object): void {
  specimens.push(specimen);
}
