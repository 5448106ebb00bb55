// This file defines `Symbol.dispose` and `Symbol.asyncDispose`, which `using` needs, if they are
// missing. Node 20 has them only in its main `vm` context, but Jest and the `vm` pools of Vitest
// load the library in another context. Each entry point of the library imports this file.
for (const name of ["dispose", "asyncDispose"] as const)
  if (Symbol[name] === undefined)
    Object.defineProperty(Symbol, name, { value: Symbol.for(`nodejs.${name}`) });
