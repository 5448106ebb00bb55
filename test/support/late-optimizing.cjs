// Loaded into the processes that tests start. Most live for a second, and would spend a sixth of
// their processor time on optimizing code that is done by then. Later versions of Node lack the flag.
if (process.version.startsWith("v20."))
  require("node:v8").setFlagsFromString("--interrupt-budget=1500000");
