/**
 * The rule that gives a volume one writer, as pure functions.
 *
 * - A **client** is a program with all its connections, as its node identifies it.
 * - The volume's log records the current **term** and its **writer**, the only client that changes the volume in it.
 * - A client's first counted request fetches the term as its **ticket**. Every change counts, and most reads do.
 * - A **claim** starts the next term. The writer may claim, and so may a client whose ticket is the current term.
 *   Once a ticket is issued, the owner admits no change before the next claim is durable.
 *
 * Invariant: a client changes a volume only if no other client has changed it since the client's first counted request.
 *
 * The invariant alone would let a second guest displace an idle one. The **guard** therefore delays a claim while the
 * writer is still there. A live migration passes it with a **mark**: between the target's connection and its ticket,
 * another client has flushed, and no change has followed.
 */
import { SECTOR_BYTES, supports } from '../../base/index.ts';
import type { Term, WriterRecord } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';

/** Stands for the node's own I/O, which the rule does not cover. */
export const NO_CLIENT = 0;
/** The term of a log without a writer. */
export const FIRST_TERM: Term = { epoch: 0, count: 0 };
/** A ticket that is never current. */
export const VOID_TICKET: Term = { epoch: 0, count: 1 };

/** How long the guard delays a claim. It is below the 30 s after which Linux resets a disk. */
export const GUARD_MS = 20_000;
/** The flush of a busy guest can mark a tool by chance. That guest then writes again within this time. */
export const CHANCE_MARK_MS = 500;
/** The target of a migration reads the whole of its flash memory, long before the switch. */
const MAX_FLASH_BYTES = 64 << 20;
/** So does QEMU read the key slots of LUKS, and the tables of qcow2, QED, VMDK, VHDX, VHD, VDI and Parallels. */
const LUKS_MAGIC = 'LUKS';
const IMAGE_MAGICS = [
  'QFI\xfb',
  'QED\0',
  'KDMV',
  'vhdxfile',
  'conectix',
  '<<< ',
  'WithouFreSpacExt',
  'WithoutFreeSpace',
];

/**
 * `booted` is a mark after which the client has read sector 0, as a starting guest does. `shared` is for a client that
 * has written while the volume allowed many writers.
 */
export const MARKS = ['none', 'marked', 'booted', 'shared'] as const;
export type Mark = (typeof MARKS)[number];

/** A position in the sequence of a volume's flushes. Each ownership starts with an assumed one, which has number 1. */
export interface FlushPosition {
  readonly epoch: number;
  readonly flushes: number;
}

/** Precedes all flushes. */
export const UNKNOWN_POSITION: FlushPosition = { epoch: 0, flushes: 0 };

export interface Claimant {
  readonly id: number;
  readonly ticket: Term | null;
}

/** Returns true if the volume is exempt from the rule. */
export function allowsManyWriters({ manyWriters, hold }: VolumeRecord, level: number): boolean {
  return manyWriters === true || hold?.mode === 'shared' || !supports(level, 'oneWriter');
}

/** A client's reads are `counted`, or show only whether it `boots`, or mean nothing. */
export type ReadMeaning = 'nothing' | 'boots' | 'counted';

/**
 * Reads are not counted where the target of a migration reads before the switch. The kernel scans a host device as soon
 * as it appears, and QEMU reads an image's header again after the switch. Without `firstSector`, the result is
 * `counted` if the content decides.
 */
export function meaningOfReads(isHostDevice: boolean, sizeBytes: number, firstSector?: Uint8Array): ReadMeaning {
  if (isHostDevice || sizeBytes <= MAX_FLASH_BYTES) return 'nothing';
  const header = String.fromCharCode(...(firstSector ?? []));
  if (header.startsWith(LUKS_MAGIC)) return 'boots';
  return IMAGE_MAGICS.some((magic) => header.startsWith(magic)) ? 'nothing' : 'counted';
}

/** Every QEMU reads sector 0 at its start, so that does not count. */
export function isBeyondFirstSector(offset: number, length: number): boolean {
  return offset + length > SECTOR_BYTES;
}

export function termOf(writer: WriterRecord | null): Term {
  return writer?.term ?? FIRST_TERM;
}

export function isSameTerm(one: Term, other: Term): boolean {
  return one.epoch === other.epoch && one.count === other.count;
}

/** `flush` is the last flush of another client that no change has followed; its number is 0 if there is none. */
export function markOf(flush: FlushPosition, connectedAt: FlushPosition, startReadAt: FlushPosition): Mark {
  const precedesFlush = ({ epoch, flushes }: FlushPosition) => epoch !== flush.epoch || flushes < flush.flushes;
  if (flush.flushes === 0 || !precedesFlush(connectedAt)) return 'none';
  return precedesFlush(startReadAt) ? 'marked' : 'booted';
}

/** The owner's decision, which alone upholds the invariant. */
export function mayClaim({ id, ticket }: Claimant, writer: WriterRecord | null): boolean {
  return writer?.client === id || (ticket !== null && isSameTerm(ticket, termOf(writer)));
}

/** Returns true if a claim that has waited for `waitedMs` may proceed, wherever the writer is. */
export function skipsGuard(mark: Mark, lacksStartRead: boolean, waitedMs: number): boolean {
  return mark === 'shared' || (mark === 'marked' && (!lacksStartRead || waitedMs >= CHANCE_MARK_MS));
}

/** The guard's decision on a claim that it has delayed for `waitedMs`, while the writer is present and quiet. */
export function judgeNewcomer(mark: Mark, waitedMs: number): 'claim' | 'wait' | 'refuse' {
  if (waitedMs < GUARD_MS) return 'wait';
  return mark === 'none' ? 'refuse' : 'claim';
}
