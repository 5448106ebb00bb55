export { Scope, sleep } from "../common/scope.ts";
