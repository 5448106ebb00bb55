// This makes a worker of `sim matrix` report the second cell of each batch as failed.
const send = process.send?.bind(process);

if (send !== undefined) {
  process.send = (message) => {
    message.answer.results[1].failure = "planted";
    return send(message);
  };
}
