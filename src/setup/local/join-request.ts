/** Sends a new node's join request to the members listed in its token. */
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { type JoinResponse, type JoinToken, sendJoinRequest } from '../../cluster/joining.ts';
import type { FirstMember } from '../../daemon/config.ts';
import { type PeerIdentity, requestAsNonMember } from '../../net/index.ts';

const REQUEST_TIMEOUT_MS = 15_000;
/** Long enough for the members to elect a leader. */
const JOIN_TIMEOUT_MS = 30_000;
const RETRY_MS = 500;
/** Errors that every other member would return as well. */
const FINAL_CODES = ['exists', 'conflict', 'removed', 'invalid-argument', 'unsupported-version', 'not-found'];

export interface JoinEnvironment {
  clock: Clock;
  /** The program's version. */
  version: string;
}

/** Tries each member in turn, until one admits this node or returns a final error. */
export async function requestJoin(
  token: JoinToken,
  identity: PeerIdentity,
  self: FirstMember,
  { clock, version }: JoinEnvironment,
): Promise<JoinResponse> {
  const { cluster, invitation, secret, members } = token;
  const { name, control, data } = self;
  const request = { ask: 'join', cluster, invitation, secret, name, control, data, version } as const;
  const retryOn = ({ code }: ArchipelagoError) => code === 'unavailable';
  return retryUntil({ clock, timeoutMs: JOIN_TIMEOUT_MS, intervalMs: RETRY_MS, retryOn }, async () => {
    const failures: ArchipelagoError[] = [];
    for (const { peerId, addresses } of members) {
      try {
        const send = (bytes: Uint8Array) =>
          requestAsNonMember(
            identity,
            'control',
            { peerId, addresses, body: bytes, timeoutMs: REQUEST_TIMEOUT_MS },
            clock,
          );
        return await sendJoinRequest(send, request);
      } catch (error) {
        const failure = ArchipelagoError.from(error, 'joining');
        if (FINAL_CODES.includes(failure.code) || failure.code === 'internal') throw failure;
        failures.push(failure);
      }
    }
    // The inviting node is the first member in the token, and has the invitation if it is still valid.
    const refused = failures.find(({ code }) => code === 'forbidden');
    throw refused === undefined ? noMemberRespondedError(failures, members.length) : tokenRefusedError(refused, token);
  });
}

function tokenRefusedError(refused: ArchipelagoError, { expiresAt }: JoinToken): ArchipelagoError {
  if (refused.hint !== null) return refused;
  return new ArchipelagoError(
    'forbidden',
    `the cluster refused the token: it was used, or has expired (it was valid until ${expiresAt})`,
    {
      cause: refused,
      hint: 'create a new token with `archipelago cluster invite`',
    },
  );
}

function noMemberRespondedError(failures: readonly ArchipelagoError[], count: number): ArchipelagoError {
  const [first] = failures;
  return new ArchipelagoError('unavailable', `none of the ${count} members could admit this node: ${first?.message}`, {
    cause: first,
    hint: 'check that a majority of the nodes is running and reachable from this host, then repeat the command',
  });
}
