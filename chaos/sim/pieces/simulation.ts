/**
 * Two accounts upload, copy, read and delete objects that consist of pieces. The pieces have few distinct contents, so
 * blocks are shared often, and often lose their last holder while an upload is about to share them.
 */
import { ArchipelagoError } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { type IndexCaller, type NewContent, objectCalls, type Refused } from '../../../src/objects/calls.ts';
import { type ObjectKey, objectKey } from '../../../src/objects/core/keys.ts';
import { holderOf, INLINE_PIECES, type NewPiece, PAGE_PIECES, zeroPiece } from '../../../src/objects/core/pieces.ts';
import type { BlockIdRange } from '../../../src/objects/data/block-ids.ts';
import { ContentReader } from '../../../src/objects/data/content-reader.ts';
import type { CommitIds } from '../../../src/objects/data/object-data.ts';
import { DraftRefused, PieceDraft } from '../../../src/objects/data/piece-draft.ts';
import { PieceWriter } from '../../../src/objects/data/piece-writer.ts';
import { checkIndex } from '../../../src/objects/repair/check.ts';
import { checkBlock, checkObject } from '../../checkers/files-are-whole.ts';
import { checkConsistent, checkNoBlocks } from '../../checkers/index-is-consistent.ts';
import { checkFound } from '../../checkers/no-live-object-freed.ts';
import { ManualClock } from '../manual-clock.ts';
import { type Gateway, IndexSimulation } from '../table/index-simulation.ts';
import type { SteppedStore } from '../volume/setting.ts';

const ACCOUNTS = ['a', 'b'];
const CONTAINER = 'c';
const NAMES = ['x', 'y'];
/** The smallest piece that is deduplicated. */
const PIECE_BYTES = 64 << 10;
/** The contents of pieces. Value 0 stands for zeros. */
const VALUES = Array.from({ length: 7 }, (_, value) => Buffer.alloc(PIECE_BYTES).fill(value, 0, 16));
export const METADATA = { conditions: {}, headers: {}, deleteAt: null };

export interface Content {
  readonly etag: string;
  readonly values: readonly number[];
}

export interface SimObject {
  readonly key: ObjectKey;
  content: Content | null;
  isBusy: boolean;
}

/** The production code of one gateway. */
interface Tools {
  readonly reader: ContentReader;
  readonly writer: PieceWriter;
  readonly ids: BlockIdRange;
}

export type Build = (tools: Tools, draft: PieceDraft) => Promise<void>;

export class PiecesSimulation extends IndexSimulation {
  readonly counts = { uploads: 0, lists: 0, sharedBlocks: 0, refused: 0, copies: 0, foreignCopies: 0, reads: 0 };
  private readonly objects: SimObject[] = ACCOUNTS.flatMap((account) =>
    NAMES.map((name) => ({ key: { account, container: CONTAINER, name }, content: null, isBusy: false })),
  );
  private ids = 0;

  async run(): Promise<void> {
    for (const account of ACCOUNTS) {
      this.isCalm = true;
      await this.until(this.ask('changeContainer', { account, container: CONTAINER, headers: {}, mayCreate: true }));
    }
    this.isCalm = false;
    for (let step = 0; step < this.options.steps; step++) await this.step();
    this.calmDown();
    await this.until(this.whenIdle());
    await this.until(this.giveUpGraves());
    await this.until(this.collectOnce());
    for (const object of this.objects) await this.until(this.read(object));
    await this.until(this.recount());
    for (const object of this.objects) await this.until(this.remove(object));
    await this.removeRest();
    await this.expireEverything();
    await this.until(this.recount());
    await this.until(checkNoBlocks(await this.expectNothingDead()));
  }

  /** Removes what a subclass stores besides the objects. */
  protected async removeRest(): Promise<void> {}

  protected async act(): Promise<void> {
    const object = this.pick(this.objects);
    const draw = this.prng.below(10);
    if (object.isBusy || (this.isPurging && draw < 2)) return;
    object.isBusy = true;
    if (draw < 2) return this.read(object);
    if (draw < 6) await this.upload(object);
    else if (draw < 9) await this.copy(object);
    else await this.remove(object);
    object.isBusy = false;
  }

  protected async upload(object: SimObject): Promise<void> {
    const content = this.newContent();
    if (await this.store(object, content, this.writing(object.key.account, content))) this.counts.uploads++;
  }

  protected newContent(): Content {
    const { prng } = this;
    const count = this.pick([1, 2, INLINE_PIECES + 1, PAGE_PIECES + 2]);
    const hasData = (place: number) => count <= 2 || place < 2 || place >= count - 2;
    const values = Array.from({ length: count }, (_, place) => (hasData(place) ? prng.below(VALUES.length) : 0));
    return { etag: this.nextId(), values };
  }

  protected writing(account: string, { values }: Content): Build {
    return async ({ writer, ids }, draft) => {
      for (const [place, value] of values.entries()) {
        const block = { generation: ids.generation, index: ids.first + place };
        const written = value === 0 ? zeroPiece(PIECE_BYTES) : await writer.write(block, VALUES[value]!, true);
        const piece: NewPiece = await writer.deduplicate(written, account, draft);
        if (piece.shared !== undefined) this.counts.sharedBlocks++;
        await draft.add(piece);
      }
    };
  }

  private async copy(object: SimObject): Promise<void> {
    const source = this.pick(this.objects);
    const { content, key: from } = source;
    if (source.isBusy || content === null) return;
    source.isBusy = true;
    const record = (await this.ask('look', from)).object!;
    if (record.list !== undefined && from.account !== object.key.account) {
      // The source may now be replaced and collected.
      source.isBusy = false;
      const isStored = await this.store(object, content, async ({ reader }, draft) => {
        for await (const piece of reader.pieces(record, holderOf(objectKey(from)))) await draft.add(piece);
      });
      if (isStored) this.counts.foreignCopies++;
      return;
    }
    const ids = await this.pick(this.gateways).stock.take(0);
    const request = { ...object.key, ...METADATA, upload: this.nextId(), generation: ids.generation };
    const result = await this.ask('copy', { ...request, from, fromConditions: {}, contentType: null, isFresh: false });
    source.isBusy = false;
    if ('refused' in this.finish(ids, result)) return;
    object.content = content;
    this.counts.copies++;
  }

  private async store(object: SimObject, content: Content, build: Build): Promise<boolean> {
    const result = await this.buildAndCommit(object.key.account, content, build, (data) =>
      this.ask('commit', { ...object.key, ...METADATA, ...data, etag: content.etag, contentType: '' }),
    );
    if (result === null || 'refused' in result) return false;
    object.content = content;
    return true;
  }

  /** Builds content at a gateway that may pause, and commits it. Returns null if the gateway has died. */
  protected async buildAndCommit<Result extends object>(
    account: string,
    content: Content,
    build: Build,
    commit: (data: NewContent & CommitIds) => Promise<Result | Refused>,
  ): Promise<Result | Refused | null> {
    const gateway = this.pick(this.gateways);
    const ids = await gateway.stock.take(this.prng.chance(0.5) ? null : content.values.length);
    const [upload, { generation }] = [this.nextId(), ids];
    const index = objectCalls(this.callerOf(gateway));
    const reader = new ContentReader({ blockStore: gateway.store, pageCache: new PageCache(), index });
    const writer = new PieceWriter({ blockStore: gateway.store, index }, reader);
    const review = (pieces: NewPiece[]) => writer.deduplicateRest(pieces, account);
    const draft = new PieceDraft(index, { account, list: upload, generation }, review);
    const built = build({ reader, writer, ids }, draft)
      .then((): Promise<NewContent | Refused> => draft.finish())
      .catch(refusalOf);
    if (
      !(await this.whileAlive(
        gateway,
        built.then(() => undefined),
      ))
    )
      return null;
    const data = await built;
    if ('refused' in data) return this.finish(ids, data);
    if (data.list !== undefined) this.counts.lists++;
    await this.delay(gateway);
    return this.finish(ids, await commit({ ...data, upload, generation }));
  }

  private finish<Result extends object>(ids: BlockIdRange, result: Result): Result {
    const isRefused = 'refused' in result;
    ids.end(isRefused);
    if (isRefused) this.counts.refused++;
    return result;
  }

  /** A page of a draft is delayed, and sometimes arrives twice. */
  private callerOf(gateway: Gateway): IndexCaller {
    return (async (name, request) => {
      if (name !== 'appendPieces') return this.ask(name, request);
      await this.delay(gateway);
      if (this.prng.chance(0.2)) await this.ask(name, request);
      return this.ask(name, request);
    }) as IndexCaller;
  }

  /** Sometimes the other objects are deleted and collected meanwhile, with the blocks that the gateway has found. */
  private async delay(gateway: Gateway): Promise<void> {
    while (gateway.isPaused && this.gateways.includes(gateway)) await this.turn();
    if (!this.prng.chance(0.15) || this.readers.size > 0 || this.isPurging || this.isCalm) return;
    this.isPurging = true;
    const victims = this.objects.filter(({ isBusy }) => !isBusy && this.prng.chance(0.8));
    for (const victim of victims) victim.isBusy = true;
    await Promise.all(victims.map((victim) => this.remove(victim)));
    await this.giveUpGraves();
    await this.collectOnce();
    for (const victim of victims) victim.isBusy = false;
  }

  private async remove(object: SimObject): Promise<void> {
    if (object.content !== null) await this.ask('remove', { ...object.key, conditions: {} });
    object.content = null;
  }

  /** Downloads an object, which may be overwritten after the lookup. */
  private async read(object: SimObject): Promise<void> {
    const { key, content } = object;
    await this.withStore(async (blockStore) => {
      const { object: record } = await this.ask('look', key);
      checkObject(`${key.account}/${key.name}`, content?.etag ?? null, record?.etag ?? null);
      object.isBusy = false;
      if (record === null || content === null) return;
      const reader = new ContentReader({ blockStore, pageCache: new PageCache(), index: objectCalls(this.ask) });
      for (let turns = this.isCalm ? 0 : this.prng.below(this.pick([5, 100])); turns > 0; turns--) await this.turn();
      let place = 0;
      for await (const chunk of reader.read(record, 0, record.size))
        checkBlock(content.etag, place, String(content.values[place++]), String(chunk[0]));
    }).catch((error: unknown) => {
      if (error instanceof ArchipelagoError) checkFound(error.cause instanceof ArchipelagoError ? error.cause : error);
      throw error;
    });
    this.counts.reads++;
  }

  /** Runs `objects check`, which recounts the holders of lists and the pieces of the hash index. */
  private recount(): Promise<void> {
    return this.withStore(async (blockStore) => {
      const record = this.registry.records().find(({ kind }) => kind === 'table')!;
      const context = { blockStore, bootId: `boot ${this.ground.boot}`, clock: new ManualClock() };
      checkConsistent(await checkIndex(context, record, () => undefined));
    });
  }

  private async withStore(work: (store: SteppedStore) => Promise<void>): Promise<void> {
    const store = this.ground.open(this.prng.next32());
    this.readers.add(store);
    await work(store);
    this.readers.delete(store);
  }

  private async whenIdle(): Promise<void> {
    const isBusy = () => this.objects.some(({ isBusy }) => isBusy) || this.readers.size > 0 || this.isPurging;
    while (isBusy() || this.requests.late > 0) await this.turn();
  }

  /** Returns a new upload id, which also serves as an ETag. */
  protected nextId(): string {
    return (++this.ids).toString(16).padStart(32, '0');
  }
}

function refusalOf(error: unknown): Refused {
  if (error instanceof DraftRefused) return error.refusal;
  // The source of a copy was collected before its pages were read.
  if (error instanceof ArchipelagoError && error.code === 'not-found') return { refused: 'stale-source' };
  throw error;
}
