/** The ways in which an object is damaged, and how an operator restores it. */
import { isDeepStrictEqual } from 'node:util';
import type { VolumeId } from '../../src/base/index.ts';
import { parseSegment } from '../../src/mapper/core/segment.ts';
import { PAGE_BYTES } from '../../src/volume/write-log/frames.ts';
import type { RawObject, SweptStore } from './store.ts';
import { isSlot } from './write-log.ts';

export interface Damage {
  /** The name of the object. */
  readonly object: string;
  /** The extended attribute that is damaged; null for the object itself. */
  readonly attribute: string | null;
  readonly kind: keyof typeof CHANGES;
}

/** For a journal segment, the end offsets of its header and of each frame. */
type FrameEnds = readonly number[];

function flip(bytes: Buffer, at: number, bit: number): Buffer {
  const flipped = Buffer.from(bytes);
  flipped[at]! ^= 1 << bit;
  return flipped;
}

/** A null result deletes the object or attribute. */
const CHANGES = {
  deleted: () => null,
  emptied: (bytes) => bytes.subarray(0, 0),
  'cut in half': (bytes) => bytes.subarray(0, bytes.length >> 1),
  'flipped in the middle': (bytes) => flip(bytes, bytes.length >> 1, 3),
  'flipped at the end': (bytes) => flip(bytes, bytes.length - 1, 1),
  'flipped at the start': (bytes) => flip(bytes, 0, 0),
  'cut by a byte': (bytes) => bytes.subarray(0, -1),
  'cut by a frame': (bytes, ends) => bytes.subarray(0, ends.at(-2)),
  'cut by a page': (bytes) => bytes.subarray(0, -PAGE_BYTES),
  // On `file`, a flush of a volume appends a record and a sync marker.
  'cut by two frames': (bytes, ends) => bytes.subarray(0, ends.at(-3) ?? 0),
  // The frame then seems longer than the segment, as a torn one does.
  'flipped in the length of the last frame': (bytes, ends) => flip(bytes, ends.at(-2)! + 6, 7),
} satisfies Record<string, (bytes: Buffer, ends: FrameEnds) => Buffer | null>;

type Kinds = readonly Damage['kind'][];

/** These positions are enough for an object that has one checksum over all of its content. */
const BASIC: Kinds = ['deleted', 'cut in half', 'flipped in the middle'];
/** An empty header means "no checkpoint" on RADOS. */
const FOR_HEADERS: Kinds = [...BASIC, 'emptied'];
/** Attributes are big-endian numbers without a checksum: they become much larger, or a little larger or smaller. */
const FOR_ATTRIBUTES: Kinds = [...BASIC, 'flipped at the end'];
/** Each frame in a slot of the sweep takes one page. */
const FOR_SLOTS: Kinds = [...FOR_HEADERS, 'flipped at the start', 'cut by a byte', 'cut by a page'];
const FOR_JOURNALS = Object.keys(CHANGES).filter((kind) => kind !== 'cut by a page') as Kinds;

export function damagesOf(store: SweptStore, object: string, { data, attributes }: RawObject): Damage[] {
  const damages = (attribute: string | null, bytes: Buffer, kinds: Kinds) =>
    kinds.filter((kind) => bytes.length > 0 || kind === 'deleted').map((kind) => ({ object, attribute, kind }));
  const forJournals = FOR_JOURNALS.filter((kind) => kind !== 'cut by two frames' || !store.isExact);
  const forOthers = isSlot(object) ? FOR_SLOTS : object.includes('/header') ? FOR_HEADERS : BASIC;
  return [
    ...damages(null, data, store.segmentOf(object) !== null ? forJournals : forOthers),
    ...Object.entries(attributes).flatMap(([attribute, bytes]) => damages(attribute, bytes, FOR_ATTRIBUTES)),
  ];
}

/** Numbers in the name lose their leading zeros, and the random name of the key slot becomes `SLOT`. */
export function describeDamage({ object, attribute, kind }: Damage): string {
  const name = object.replace(/\b0+(?=[0-9a-f])/g, '');
  const text = `${attribute === null ? '' : `attribute ${attribute} of `}${name} ${kind}`;
  return text.replace(/(?<=(keys|slot-macs)\/)\w+\.\w+/, 'SLOT');
}

export interface AppliedDamage extends Damage {
  readonly before: RawObject;
  readonly after: RawObject | null;
  readonly frameEnds: FrameEnds;
}

export async function applyDamage(store: SweptStore, damage: Damage): Promise<AppliedDamage> {
  const { object, attribute, kind } = damage;
  const before = await store.get(object);
  if (before === null) throw new Error(`the store has no ${object}: building it is not deterministic`);
  const place = store.segmentOf(object);
  const segment = place && parseSegment(before.data, place.log as VolumeId, place.segment);
  const frameEnds = segment === null ? [] : [segment.header?.length ?? 0, ...segment.frames.map(({ end }) => end)];
  const after = withPart(before, attribute, CHANGES[kind](partOf(before, attribute)!, frameEnds));
  await store.set(object, after);
  return { ...damage, before, after, frameEnds };
}

/** What the product has rewritten or appended since is newer than the operator's copy, and is kept. */
export async function putBack(store: SweptStore, { object, attribute, before, after }: AppliedDamage): Promise<void> {
  const present = await store.get(object);
  // A takeover on RADOS creates an empty object in place of a missing one.
  if (after === null) return present === null || present.data.length === 0 ? store.set(object, before) : undefined;
  if (present !== null && attribute === null && store.segmentOf(object) !== null && isAppendedTo(after, present)) {
    // An owner whose log is sealed cannot replace the segment with a checkpoint.
    const data = Buffer.concat([before.data, present.data.subarray(before.data.length)]);
    if (present.data.length > before.data.length) return store.set(object, { ...present, data });
  }
  if (present === null || !isDeepStrictEqual(partOf(present, attribute), partOf(after, attribute))) return;
  await store.set(object, withPart(present, attribute, partOf(before, attribute)));
}

function isAppendedTo(earlier: RawObject, { data }: RawObject): boolean {
  return earlier.data.equals(data.subarray(0, earlier.data.length));
}

function partOf({ data, attributes }: RawObject, attribute: string | null): Buffer | null {
  return attribute === null ? data : (attributes[attribute] ?? null);
}

function withPart(object: RawObject, attribute: string | null, bytes: Buffer | null): RawObject | null {
  if (attribute === null) return bytes && { ...object, data: bytes };
  const { [attribute]: _, ...others } = object.attributes;
  return { ...object, attributes: bytes === null ? others : { ...others, [attribute]: bytes } };
}
