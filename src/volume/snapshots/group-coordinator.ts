/**
 * The coordinator of a group snapshot (ADR 34). No volume takes its snapshot point before all are paused, so the points
 * are the state of one instant.
 */
import { ArchipelagoError, type Clock, pause, type VolumeId } from '../../base/index.ts';
import type { GroupPoint } from '../../registry/index.ts';
import { GROUP_TIMEOUT_MS, type GroupRequest } from './group-members.ts';

const HEARTBEAT_MS = 1000;
/** How long the result waits for the owners to clean up. */
const LEAVE_TIMEOUT_MS = 2000;

export interface GroupMember {
  readonly id: VolumeId;
  readonly name: string;
  /** The owner, or the node that is to acquire the volume. */
  readonly node: string;
}

export interface GroupOptions<Result> {
  /** Must differ for each attempt. */
  readonly group: string;
  readonly members: readonly GroupMember[];
  readonly clock: Clock;
  readonly call: (node: string, request: GroupRequest, timeoutMs?: number) => Promise<GroupPoint | null>;
  /** Receives the points in the order of `members`. */
  readonly publish: (points: GroupPoint[]) => Promise<Result>;
}

export async function coordinateGroup<Result>(options: GroupOptions<Result>): Promise<Result> {
  const { group, members, clock, call, publish } = options;
  const send = ({ id, name, node }: GroupMember, step: GroupRequest['step'], timeoutMs?: number) =>
    call(node, { group, id, step }, timeoutMs).catch((error: unknown) => Promise.reject(abortedError(name, error)));
  const sendAll = (step: GroupRequest['step'], timeoutMs?: number) =>
    Promise.all(members.map((member) => send(member, step, timeoutMs)));
  const ended = new AbortController();

  const takePoints = async () => {
    await sendAll('fence');
    // All groups lock in one order, so overlapping groups cannot deadlock.
    for (const member of members.toSorted((a, b) => a.id - b.id)) await send(member, 'lock');
    await sendAll('prepare');
    await sendAll('pause', GROUP_TIMEOUT_MS);
    return (await sendAll('capture')) as GroupPoint[];
  };
  // A step may take long, so only a heartbeat detects an unresponsive owner early.
  const sendHeartbeats = async (member: GroupMember): Promise<never> => {
    for (;;) {
      await pause(clock, HEARTBEAT_MS);
      ended.signal.throwIfAborted();
      await send(member, 'heartbeat', GROUP_TIMEOUT_MS);
    }
  };

  try {
    return await publish(await Promise.race([takePoints(), ...members.map(sendHeartbeats)]));
  } finally {
    ended.abort();
    // A member that misses this request leaves after its timeout.
    await Promise.allSettled(members.map((member) => send(member, 'leave', LEAVE_TIMEOUT_MS)));
  }
}

function abortedError(volume: string, cause: unknown): ArchipelagoError {
  const { code, message, hint } = ArchipelagoError.from(cause, 'group snapshot');
  return new ArchipelagoError(code, `the group snapshot was aborted at volume '${volume}': ${message}`, {
    cause,
    hint:
      code === 'timeout' || !hint ? 'no snapshot was created; see `archipelago cluster status`, and try again' : hint,
  });
}
