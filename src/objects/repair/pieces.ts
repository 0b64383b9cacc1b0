/**
 * Rebuilds what is derived from pieces: the holders of each piece list, and the counts of the hash index. Neither sorts
 * like the records that it counts, so both are first compared in hash buckets, like expiry keys.
 */
import { crc32, isZero } from '../../base/index.ts';
import { type ByteString, hashOf, toByteString, toBytes, toText } from '../../mapper/index.ts';
import { bareEntry } from '../codec.ts';
import { hashKey, listKey, unheldKey } from '../core/keys.ts';
import { isDeduplicated, lengthOf, type Piece, type PieceContent } from '../core/pieces.ts';
import { type HashRecord, hashEntry, type ListRecord, listEntry } from '../piece-codec.ts';
import { type IndexRecord, pathOf, type RecordOf, type SurvivingRecords } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

/** The kinds of records that hold content. Their keys begin with the account. */
const HOLDERS = ['e', 'g', 'o', 'v'] as const;
const BUCKETS = 1 << 18;
/** The most entries of the hash index that one pass over the holders recounts. */
const RECOUNTED_AT_ONCE = 200_000;

type Holder = RecordOf<(typeof HOLDERS)[number]> & { readonly value: PieceContent };

const isHolder = (record: IndexRecord): record is IndexRecord & Holder => HOLDERS.some((kind) => kind === record.kind);

async function* allHolders(records: SurvivingRecords): AsyncGenerator<Holder> {
  for (const kind of HOLDERS) yield* records.all(kind) as AsyncGenerator<Holder>;
}

/** Sums of counts by name. A name whose counts do not add up to zero is in a bucket that does not. */
class Balance {
  private readonly sums = new Int32Array(BUCKETS);

  add(name: ByteString, count: number): void {
    this.sums[hashOf(name) & (BUCKETS - 1)]! += Math.imul(count, crc32(toBytes(name)) | 1);
  }

  isSuspect(name: ByteString): boolean {
    return this.sums[hashOf(name) & (BUCKETS - 1)] !== 0;
  }

  get isEven(): boolean {
    return isZero(new Uint8Array(this.sums.buffer));
  }
}

/** Follows the records of kind `l` in key order, in which a list precedes its pages. */
class ListCursor {
  id = '';
  list: ListRecord | null = null;
  /** The end of the last page. */
  end = 0;
  hasGap = false;

  /** Returns the pieces of the record. */
  advance({ names: [id = '', end], value }: RecordOf<'l'>): readonly Piece[] {
    if (id !== this.id) [this.id, this.list, this.end, this.hasGap] = [id, null, 0, false];
    if (!Array.isArray(value)) {
      this.list = value;
      return [];
    }
    this.hasGap ||= Number(end) - lengthOf(value) !== this.end;
    this.end = Number(end);
    return value;
  }
}

/** A list that has lost pages stays, so that the rest of its objects can be read. Reads of the gaps fail. */
export function listsStep({ records, findings }: StepContext): RebuildStep {
  const holders = new Balance();
  const unheld = new Balance();
  const cursor = new ListCursor();
  /** The lists without their first record, and those with a gap that no repair has recorded. */
  const damaged = new Map<string, { readonly end: number; readonly hasGap: boolean }>();
  const endList = () => {
    const { id, list, end } = cursor;
    const hasGap = cursor.hasGap || (list !== null && end !== list.size);
    const isAbandoned = list?.holders === 0 && list.generation === null;
    if (id !== '' && (list === null || (hasGap && !list.hasGap && !isAbandoned))) damaged.set(id, { end, hasGap });
  };
  const isSuspect = (id: string) => damaged.has(id) || holders.isSuspect(id) || unheld.isSuspect(id);

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
  const rebuild = async (id: string, named: readonly Holder[]) => {
    const stored = (await records.get('l', [id, '']))?.value as ListRecord | undefined;
    const isMarked = (await records.get('t', [id])) !== null;
    const damage = damaged.get(id);
    if (stored === undefined && damage === undefined && named.length === 0)
      return findings.remove(toByteString(unheldKey(id)), `piece list ${id} is to be removed, but does not exist`);
    const sizes = named.flatMap(({ value }) => ('size' in value ? value.size : []));
    const size = stored?.size ?? sizes[0] ?? damage?.end ?? 0;
    const isLosing = damage === undefined ? stored === undefined : damage.hasGap || damage.end !== size;
    const list: ListRecord = {
      account: stored?.account ?? toText(named[0]?.names[0] ?? ''),
      size,
      holders: named.length,
      generation: named.length === 0 && !isLosing ? (stored?.generation ?? null) : null,
      ...((isLosing || stored?.hasGap) && { hasGap: true }),
    };
    if (isLosing) for (const { kind, key } of named) if (kind !== 'g') findings.loseContent(key);
    if (stored?.holders !== list.holders || isLosing) {
      const problem = isLosing
        ? 'has lost pages'
        : `counts ${stored?.holders ?? 'no'} holders, but has ${list.holders}`;
      findings.put(listEntry(listKey(id), list), `piece list ${id} ${problem}`);
    }
    if (list.holders === 0 && !isMarked) findings.put(bareEntry(unheldKey(id)), `piece list ${id} is never removed`);
    if (list.holders > 0 && isMarked) findings.remove(toByteString(unheldKey(id)), `piece list ${id} is still needed`);
  };

  return {
    visit(record) {
      if (isHolder(record) && record.value.list !== undefined) holders.add(record.value.list, 1);
      if (record.kind === 't') unheld.add(record.names[0]!, -1);
      if (record.kind !== 'l') return;
      if (record.names[0] !== cursor.id) endList();
      cursor.advance(record);
      if (Array.isArray(record.value)) return;
      holders.add(cursor.id, -record.value.holders);
      if (record.value.holders === 0) unheld.add(cursor.id, 1);
    },
    async finish() {
      endList();
      if (damaged.size === 0 && holders.isEven && unheld.isEven) return;
      const suspects = new Map<string, Holder[]>();
      for (const kind of ['l', 't'] as const)
        for await (const { names } of records.all(kind)) if (isSuspect(names[0]!)) suspects.set(names[0]!, []);
      for await (const holder of allHolders(records)) {
        const { list } = holder.value;
        if (list === undefined || !isSuspect(list)) continue;
        if (!suspects.has(list)) suspects.set(list, []);
        suspects.get(list)!.push(holder);
      }
      for (const [id, named] of suspects) await rebuild(id, named);
    },
  };
}

/** A count that is too high would keep a block for ever. One that is too low is normal after a damaged block. */
export function hashesStep({ records, findings }: StepContext): RebuildStep {
  const balance = new Balance();
  const cursor = new ListCursor();
  const nameOf = (key: ByteString, { block }: Pick<HashRecord, 'block'>) => `${key}/${block.generation}/${block.index}`;
  const namesIn = (record: IndexRecord, lists: ListCursor): ByteString[] => {
    const pieces = record.kind === 'l' ? lists.advance(record) : isHolder(record) ? record.value.pieces : undefined;
    const counted = pieces?.filter(isDeduplicated) ?? [];
    if (counted.length === 0) return [];
    // The pages of a list without its first record have no known account.
    const account = record.kind === 'l' ? (lists.list?.account ?? '') : toText(record.names[0]!);
    return counted.map((piece) => nameOf(toByteString(hashKey(piece.sha256, account, piece.class)), piece));
  };

  const recount = async (entries: readonly RecordOf<'h'>[]) => {
    const counts = new Map(entries.map(({ key, value }) => [nameOf(key, value), 0]));
    const lists = new ListCursor();
    for (const all of [records.all('l'), allHolders(records)]) {
      for await (const record of all)
        for (const name of namesIn(record as IndexRecord, lists))
          if (counts.has(name)) counts.set(name, counts.get(name)! + 1);
    }
    for (const { key, value } of entries) {
      const pieces = counts.get(nameOf(key, value))!;
      if (pieces >= value.pieces) continue;
      const problem = `block hash ${pathOf(key)} counts ${value.pieces} pieces, but has ${pieces}`;
      if (pieces === 0) findings.remove(key, problem);
      else findings.put(hashEntry(toBytes(key), { ...value, pieces }), problem);
    }
  };

  return {
    visit(record) {
      if (record.kind === 'h') balance.add(nameOf(record.key, record.value), -record.value.pieces);
      else for (const name of namesIn(record, cursor)) balance.add(name, 1);
    },
    async finish() {
      if (balance.isEven) return;
      const suspects: RecordOf<'h'>[] = [];
      for await (const entry of records.all('h')) {
        if (balance.isSuspect(nameOf(entry.key, entry.value))) suspects.push(entry);
        if (suspects.length === RECOUNTED_AT_ONCE) await recount(suspects.splice(0));
      }
      if (suspects.length > 0) await recount(suspects);
    },
  };
}
