// Node 20 has the symbols of `using` only in its main context. Jest, and the `vm` pools of Vitest,
// load the library in another context, so each entry point defines them there, with Node's values.
for (const name of ["dispose", "asyncDispose"] as const)
  if (Symbol[name] === undefined)
    Object.defineProperty(Symbol, name, { value: Symbol.for(`nodejs.${name}`) });
