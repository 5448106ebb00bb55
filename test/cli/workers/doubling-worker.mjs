// This worker answers each number with its double, and exits on a negative number.
process.on("message", (number) => {
  if (number < 0) process.exit(7);
  process.send({ answer: 2 * number, cpuSeconds: number });
});
