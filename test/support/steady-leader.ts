/**
 * The settings for a test that relies on its leader staying. With the default timeout, a leader
 * that gets no CPU time for half a second is replaced. A killed one is still replaced at once.
 */
export const STEADY_LEADER = { "raft.election-timeout": "2s-3s" } as const;
