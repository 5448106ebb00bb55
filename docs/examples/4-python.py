# Append each record exactly once, and read as a group, with nothing but gRPC:
#   pip install grpcio-tools && PYTHONPATH=proto python3 docs/examples/4-python.py
# The same in Go, with more comments: 4-go/main.go
import functools, itertools, os, queue, random, sys, time
import grpc

log, service = grpc.protos_and_services("balsa/log/v1/log.proto")
nodes = sys.argv[1:] or ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"]
others = itertools.cycle(nodes)
TRY_AGAIN = {"UNAVAILABLE", "RESOURCE_EXHAUSTED", "DEADLINE_EXCEEDED"}


@functools.cache
def channel(address):
    find_lost_nodes = [("grpc.keepalive_time_ms", 10_000)]
    return grpc.insecure_channel(address, find_lost_nodes)


def call(attempt, try_again=TRY_AGAIN, stub=service.LogStub):
    """Tries a call that may be repeated, until a node serves it. Errors name the leader."""
    address = next(others)
    while True:
        try:
            return attempt(stub(channel(address)))
        except grpc.RpcError as error:
            if error.code().name not in try_again:
                raise
            facts = dict(error.trailing_metadata() or ())
            address = facts.get("balsa-leader") or next(others)
            time.sleep(0.1)


def append(name, values):
    """Appends each value once, also if the program crashes and starts again with them."""
    request = log.OpenNameRequest(name=name, holder=random.getrandbits(48))
    opened = call(lambda node: node.OpenName(request, timeout=5))
    for sequence in range(opened.next_sequence, len(values)):
        batch = log.RecordBatch(records=[log.Record(value=values[sequence].encode())])
        producer = dict(producer_id=opened.producer_id, producer_epoch=opened.producer_epoch)
        request = log.AppendRequest(batch=batch, producer_sequence=sequence, **producer)
        call(lambda node: node.Append(request, timeout=5))


def read(node, group):
    """Prints the records from the group's position on, until the leader or the lease is lost."""
    commits = queue.SimpleQueue()

    def messages():
        yield log.JoinGroupRequest(join=log.JoinGroup(group=group))
        while True:
            try:
                yield log.JoinGroupRequest(commit=commits.get(timeout=0.3))
            except queue.Empty:
                yield log.JoinGroupRequest()  # still alive

    member = node.JoinGroup(messages())
    position = next(member).active.next_offset
    for message in node.Tail(log.TailRequest(from_offset=position)):
        for record in message.records:
            print(record.offset, record.value.decode(), flush=True)
        if message.records:
            commits.put(message.next_offset)
            next(member)  # committed


def end_of(name):
    """Another log than the default one: the same calls at NamedLog, with the id of the log."""
    found = call(lambda node: node.ResolveLog(log.ResolveLogRequest(name=name), timeout=5))
    named = dict(metadata=[("balsa-log-id", found.id)], timeout=5)
    ends = call(lambda node: node.Offsets(log.OffsetsRequest(), **named), stub=service.NamedLogStub)
    return ends.high_watermark


if name := os.environ.get("OTHER_LOG"):
    print(name, "ends at", end_of(name), file=sys.stderr, flush=True)
append("python", ["hello from Python"])
# ABORTED: this program was paused, and another member of the group took over.
call(lambda node: read(node, "python"), TRY_AGAIN | {"ABORTED"})
