# Work off a queue with nothing but gRPC. Each record of the default log is a number to square.
#   pip install grpcio-tools && PYTHONPATH=proto python3 docs/examples/4-worker.py
import itertools, os, queue, sys, time
import grpc

log, service = grpc.protos_and_services("balsa/log/v1/log.proto")
nodes = itertools.cycle(sys.argv[1:] or ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"])
# ABORTED: this program was paused for longer than its lease.
TRY_AGAIN = {"UNAVAILABLE", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED", "ABORTED"}


def handle(record):
    number = int(record.value)
    print(f"{number} squared is {number * number}", flush=True)


def work(node):
    """Runs one job at a time, until the stream breaks."""
    outcomes = queue.SimpleQueue()

    def messages():  # gRPC runs this in another thread, so a long job keeps its lease.
        name = f"python-{os.getpid()}"
        yield log.WorkRequest(join=log.JoinQueue(queue="squares", max_attempts=2, worker_name=name))
        while True:
            try:
                yield log.WorkRequest(outcomes=[outcomes.get(timeout=1)])
            except queue.Empty:
                yield log.WorkRequest()  # still alive

    for answer in node.Work(messages()):
        for job in answer.jobs:
            try:
                handle(job.record)
                outcomes.put(log.JobOutcome(id=job.id))
            except Exception as error:
                outcomes.put(log.JobOutcome(id=job.id, error=str(error)))


address = next(nodes)
while True:
    try:
        with grpc.insecure_channel(address, [("grpc.keepalive_time_ms", 10_000)]) as channel:
            work(service.LogStub(channel))
    except grpc.RpcError as error:
        if error.code().name not in TRY_AGAIN:
            raise
        # Only the leader serves workers, and the errors of other nodes name it.
        address = dict(error.trailing_metadata() or ()).get("balsa-leader") or next(nodes)
    time.sleep(0.1)
