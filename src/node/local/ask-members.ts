/** The request of a new node to join, sent to the members that its token names. */
import { ArchipelagoError, type Clock, retryUntil } from '../../base/index.ts';
import { askAsGuest, type Identity } from '../../net/index.ts';
import type { FirstMember } from '../config.ts';
import { askToJoin, type Joined, type Token } from '../joining.ts';

const ASK_TIMEOUT_MS = 15_000;
/** Members may just elect a leader. */
const JOIN_TIMEOUT_MS = 30_000;
const RETRY_MS = 500;
/** Tells a refusal that no other member would take back. */
const FINAL = ['exists', 'conflict', 'removed', 'invalid-argument', 'unsupported-version', 'not-found'];

export interface JoinEnvironment {
  clock: Clock;
  /** The program's. */
  version: string;
}

/** One member after another, until one has taken this node in or has said no for all. */
export async function askMembers(
  token: Token,
  identity: Identity,
  self: FirstMember,
  { clock, version }: JoinEnvironment,
): Promise<Joined> {
  const { cluster, invitation, secret, members } = token;
  const { name, control, data } = self;
  const question = { ask: 'join', cluster, invitation, secret, name, control, data, version } as const;
  const retryOn = ({ code }: ArchipelagoError) => code === 'unavailable';
  return retryUntil({ clock, timeoutMs: JOIN_TIMEOUT_MS, intervalMs: RETRY_MS, retryOn }, async () => {
    const failures: ArchipelagoError[] = [];
    for (const { peerId, addresses } of members) {
      try {
        const ask = (bytes: Uint8Array) =>
          askAsGuest(identity, 'control', { peerId, addresses, question: bytes, timeoutMs: ASK_TIMEOUT_MS }, clock);
        return await askToJoin(ask, question);
      } catch (error) {
        const failure = ArchipelagoError.from(error, 'joining');
        if (FINAL.includes(failure.code) || failure.code === 'internal') throw failure;
        failures.push(failure);
      }
    }
    // The inviting node is the first member in the token, and knows the invitation if it is still valid.
    const refused = failures.find(({ code }) => code === 'forbidden');
    throw refused === undefined ? nobodyAnswered(failures, members.length) : notLetIn(refused, token);
  });
}

function notLetIn(refused: ArchipelagoError, { expiresAt }: Token): ArchipelagoError {
  if (refused.hint !== null) return refused;
  return new ArchipelagoError(
    'forbidden',
    `the cluster lets nobody in: the token was used, or has expired (it was good until ${expiresAt})`,
    {
      cause: refused,
      hint: 'make another one with `archipelago cluster invite`',
    },
  );
}

function nobodyAnswered(failures: readonly ArchipelagoError[], count: number): ArchipelagoError {
  const [first] = failures;
  return new ArchipelagoError('unavailable', `none of ${count} members could take this node in: ${first?.message}`, {
    cause: first,
    hint: 'see that a majority of the nodes runs and can be reached from here; then give the same command again',
  });
}
