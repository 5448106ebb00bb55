/**
 * Lets a released method accept more, while programs' mocks of it keep compiling. Such a method has
 * three signatures:
 *
 * 1. The wider one, which calls use.
 * 2. One with this type, which a second parameter of the type `never` keeps from being called. A
 *    mock's parameter without a type gets the union of all signatures, and this makes it `any`.
 * 3. The released one. It comes last, because spies and `Parameters` see only the last signature.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- No other type absorbs a union.
export type MockArgument = any;
