/**
 * The payload of the HTTP/2 ping by which a node tells its clients that the members have changed.
 * A call that waited for that news would keep the client's process alive, and would take one of the
 * node's calls for each idle client. Other clients answer the ping like any other.
 */
export const MEMBERS_PING: Buffer = Buffer.from("members!");
