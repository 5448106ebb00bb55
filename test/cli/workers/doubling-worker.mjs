// This worker answers each number with its double, and exits on a negative number.
process.on("message", (number) => {
  // In watch mode, Node reports each import on the same channel.
  process.send({ "watch:import": [import.meta.url] });
  if (number < 0) process.exit(7);
  process.send({ answer: 2 * number, cpuSeconds: number });
});
