// Nodes store their host name in the remote storage. A sample must not have that of its author.
require("node:os").hostname = () => "sample";
require("node:module").syncBuiltinESMExports();
