/**
 * The private handshake options of a host device's sync agent (ADR 76). Its connection stays in the handshake.
 *
 * 1. The agent sends `OPT_SYNC_REGISTER` with its device's token, and gets `REP_ACK`.
 * 2. For each sync, the server sends a further reply to that option, `REP_SYNC_REQUEST`.
 * 3. The agent responds with `OPT_SYNC_DONE`, whose data is empty after a success. This option has no reply.
 */
export const OPT_SYNC_REGISTER = 0x4152_0001;
export const OPT_SYNC_DONE = 0x4152_0002;
export const REP_SYNC_REQUEST = 0x4152_0001;

/** Receives the events of one agent's connection. */
export interface SyncAgentEvents {
  done(isSynced: boolean): void;
  closed(): void;
}

export interface SyncAgentRegistry {
  register(token: string, requestSync: () => void): SyncAgentEvents;
}
