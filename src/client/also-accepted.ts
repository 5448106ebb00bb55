/**
 * Lets a parameter of a released method accept the type `Added` too. `Given` is a type parameter of
 * the method, which TypeScript infers from the argument.
 *
 * A plain union would break the mocks that use their parameter as the released type, and a second
 * signature would break generic wrappers. In a mock, `Given` is not known. TypeScript then leaves
 * out a branch of the type `any`, so the parameter keeps its released type. The inner condition is
 * always `never`, and only gives TypeScript a place to infer `Given` from.
 *
 * `Given` needs the default `never` if the released type has literals. Otherwise an argument such
 * as `cached(() => "start")` is widened to a string.
 */
export type AlsoAccepted<Given, Added> = Given extends Added
  ? // oxlint-disable-next-line typescript/no-explicit-any -- A mock would see any other type.
    any
  : Given extends never
    ? Given
    : never;
