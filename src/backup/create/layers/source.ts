/**
 * Produces the chunks and the index of a backup whose changed pages go into layers. `../writer.ts` stores them.
 *
 * The **base** is the backup that this one continues. A disk is divided into **regions**, each with a **table** of
 * whole chunks and **layers** of changed pages, whose data is in **packs**. The **directory** lists the regions.
 * **Candidates** are the ranges in which the snapshot may differ from the base. Data of the base that the new manifest
 * refers to is **inherited**. A base is **trusted** if the caller leaves the check of its chunks to a later backup.
 *
 * 1. With a trusted base, a region without candidates keeps its directory entry unread, unless a shrink has cut it.
 * 2. For any other region, the candidate pages are compared with the base's snapshot, and `planRegion` chooses between
 *    whole chunks and a new layer. A region whose index is unreadable in the base is read whole.
 * 3. The tables and the directory are stored. A small disk without layers keeps its table in the manifest instead.
 *
 * Invariant: the manifest describes the whole snapshot by hashes alone, and inherits only what is still part of that
 * content. The writer's last check can resend a lost chunk only if the snapshot still has its data. So unless the base
 * is trusted, patched chunks and old packs are checked before the plan, and are replaced if they are unusable.
 */
import { forEachBounded, freeBuffer, Semaphore } from '../../../base/index.ts';
import type { Base } from '../../chunks/completeness.ts';
import { PARALLEL_LOOKUPS, PARALLEL_REQUESTS, parallelChunks, type TargetContext } from '../../context.ts';
import {
  DATA,
  type Directory,
  encodeLayer,
  type Layer,
  type NodeRef,
  PACK_PAGES,
  PAGE_BYTES,
  regionBytes,
  regionOf,
  regionPages,
} from '../../layers/format.ts';
import { Overlay } from '../../layers/overlay.ts';
import type { Header } from '../../manifest.ts';
import { type ChunkHashes, chunkLength, encodeTable, totalLength } from '../../table.ts';
import { ArchivedError, hasCode } from '../../target/errors.ts';
import type { LayerPlan } from '../plan.ts';
import type { BackupSource, ChunkSink, Produced, StreamSource } from '../writer.ts';
import type { RegionCandidates } from './changes.ts';
import { IndexWriter } from './index-writer.ts';
import { planRegion, type RegionPlan } from './region-plan.ts';
import type { SnapshotPages } from './snapshot-pages.ts';

/** A smaller table without layers stays in a manifest of version 1. */
const MAX_INLINE_CHUNKS = 64;
/** The size of a region's layers, relative to its data. It varies, so that one run does not rewrite all regions. */
const LAYER_SHARE = { least: 0.45, spread: 0.1 };

export interface LayeredBackup extends Pick<BackupSource, 'header' | 'read' | 'completeHeader' | 'confirm'> {
  readonly plan: LayerPlan;
  readonly pages: SnapshotPages;
  readonly isSourceDamaged: boolean;
  /** Skips the regions without changes, and the check of inherited chunks, for as long as the base protects them. */
  readonly trustsBase: boolean;
}

interface Region {
  readonly table: ChunkHashes;
  readonly layerRefs: readonly NodeRef[];
  /** The base's nodes are unreadable, so equal new ones must replace them. */
  readonly isRebuilt: boolean;
}

export class LayeredSource implements StreamSource {
  readonly id: string;
  readonly bases: readonly Base[];
  readonly trustsBases: boolean;
  private readonly backup: LayeredBackup;
  private readonly header: Omit<Header, 'dataBytes'>;
  private readonly context: TargetContext;
  private readonly index: IndexWriter;
  private readonly slots: Semaphore;
  /** The regions that were read, until their tables are stored. */
  private readonly loaded = new Map<number, Region>();
  /** The new directory. It starts with the entries that are taken over unread. */
  private readonly regions: Directory = new Map();
  /** The chunks that were read whole from the snapshot. */
  private readonly sent = new Set<number>();

  constructor(backup: LayeredBackup, context: TargetContext) {
    const { header, plan } = backup;
    this.id = header.id;
    this.backup = backup;
    this.header = header;
    this.context = context;
    this.trustsBases = backup.trustsBase;
    this.index = new IndexWriter(plan.index, context.target);
    this.slots = new Semaphore(parallelChunks(header.chunkSize));
    this.bases = plan.base === null ? [] : [{ header: { id: plan.base }, table: this.index.inherited }];
  }

  async produce(sink: ChunkSink): Promise<Produced> {
    const { header, loaded, regions } = this;
    const { index: base, candidates } = this.backup.plan;
    const numbers = [...new Set([...base.regions.keys(), ...base.tables.keys(), ...candidates.regions.keys()])];
    const baseBytes = this.trustsBases ? 0 : base.regions.values().reduce((sum, { dataBytes }) => sum + dataBytes, 0);
    sink.expect(candidates.bytes, (candidates.bytes + baseBytes) / header.chunkSize);
    await forEachBounded(
      numbers.sort((a, b) => a - b),
      PARALLEL_REQUESTS,
      async (region) => {
        if (region * regionBytes(header) >= header.size) return;
        const entry = base.regions.get(region);
        const isCut = (region + 1) * regionBytes(header) > header.size && base.geometry.size > header.size;
        if (entry && this.trustsBases && !isCut && !candidates.regions.has(region)) regions.set(region, entry);
        else loaded.set(region, await this.backUpRegion(region, candidates.at(region), sink));
      },
    );
    const fields = { ...header, ...(await this.backup.completeHeader?.()) };
    const all = [...loaded.values()];
    const chunks = all.reduce((sum, { table }) => sum + table.size, 0);
    if (regions.size === 0 && chunks <= MAX_INLINE_CHUNKS && all.every(({ layerRefs }) => layerRefs.length === 0)) {
      for (const { table } of all) for (const [index, hash] of table) this.inheritLine(index, hash, sink);
      return fields;
    }
    await forEachBounded(loaded, PARALLEL_REQUESTS, async ([region, { table, layerRefs, isRebuilt }]) => {
      if (table.size === 0) return;
      const tableRef = await this.index.storeNode(encodeTable(table), sink, isRebuilt);
      regions.set(region, { dataBytes: totalLength(header, table.keys()), refs: [tableRef, ...layerRefs] });
    });
    loaded.clear();
    return { ...fields, root: await this.index.storeDirectory(regions, sink) };
  }

  inheritRest(sink: ChunkSink): Promise<void> {
    return this.index.inherit(this.regions, this.header, this.sent, sink);
  }

  /** A chunk that a layer has changed since cannot be read again. */
  async reread(index: number, hash: string): Promise<Uint8Array | null> {
    if (index < 0) return this.index.reread(index);
    const data = await this.readChunk(index);
    const hasLayers = (this.regions.get(regionOf(this.header, index))?.refs.length ?? 0) > 1;
    return hasLayers && !this.sent.has(index) && (await this.context.target.hash(data)) !== hash ? null : data;
  }

  confirm(): Promise<void> {
    return this.backup.confirm();
  }

  private inheritLine(index: number, hash: string, sink: ChunkSink): void {
    if (!this.sent.has(index)) this.index.inherited.set(index, hash);
    sink.inherit(index, hash);
  }

  private readChunk(index: number): Promise<Uint8Array> {
    return this.backup.read(index * this.header.chunkSize, chunkLength(this.header, index));
  }

  private async backUpRegion(region: number, candidates: RegionCandidates, sink: ChunkSink): Promise<Region> {
    const { header } = this;
    const base = await this.backup.plan.index.read(region).catch((error: unknown) => {
      if (!hasCode(error, 'corrupt') && !(error instanceof ArchivedError)) throw error;
      candidates.forceAll(region);
      return null;
    });
    const { table, layers, layerRefs } = base ?? { table: new Map<number, string>(), layers: [], layerRefs: [] };
    const cut = [...table.keys()].filter((index) => chunkLength(header, index) <= 0);
    for (const index of cut) table.delete(index);
    const whole = new Set([...candidates.forced, ...candidates.touched.difference(table)]);
    const dropped = new Set([...candidates.dropped.difference(whole), ...cut]);
    const plan =
      layers.length === 0 && candidates.touched.isSubsetOf(whole)
        ? { whole, kept: [], layer: null }
        : await this.planLayers({ region, candidates, table, layers, whole, dropped }, sink);
    for (const index of dropped) table.delete(index);
    await this.forEach(plan.whole, async (index) => {
      const data = await this.readChunk(index);
      const hash = await sink.put(index, data);
      freeBuffer(data);
      this.sent.add(index);
      if (hash === null) table.delete(index);
      else table.set(index, hash);
    });
    const added = plan.layer === null ? [] : [await this.storeLayer(region, plan.layer, sink)];
    return { table, layerRefs: [...plan.kept.map((place) => layerRefs[place]!), ...added], isRebuilt: base === null };
  }

  private async planLayers(changes: Changes, sink: ChunkSink): Promise<RegionPlan> {
    const { header, backup } = this;
    const { region, candidates, table, layers, whole, dropped } = changes;
    const overlay = new Overlay(layers, regionPages(header));
    const damagedLayers = new Set<number>();
    // The last check could not send patched chunks and packs again, because the snapshot no longer has their data.
    if (!this.trustsBases) {
      await forEachBounded(table, PARALLEL_LOOKUPS, async ([index, hash]) => {
        if (dropped.has(index) || !(candidates.touched.has(index) || overlay.patches(header, index))) return;
        if (!(await sink.isUsable(hash))) whole.add(index);
      });
      const packs = layers.flatMap((layer, place) => layer.packs.map((hash) => ({ hash, place })));
      await forEachBounded(packs, PARALLEL_LOOKUPS, async ({ hash, place }) => {
        if (!(await sink.isUsable(hash))) damagedLayers.add(place);
      });
    }
    const kinds = new Uint8Array(regionPages(header));
    const firstPage = region * regionPages(header);
    await this.forEach(candidates.touched.difference(whole), async (index) => {
      const pages = candidates.pagesIn(index);
      const ofDisk = pages.map((page) => firstPage + page);
      const isLarge = 2 * pages.length * PAGE_BYTES >= chunkLength(header, index);
      if (isLarge && !backup.isSourceDamaged && (await backup.pages.seemRewritten(ofDisk))) return whole.add(index);
      for (const [place, kind] of (await backup.pages.compare(ofDisk)).entries()) kinds[pages[place]!] = kind;
      return sink.report();
    });
    // The golden ratio spreads consecutive numbers evenly.
    const maxShare = LAYER_SHARE.least + LAYER_SHARE.spread * (((region + Number(header.volumeId)) * 0.618) % 1 || 0);
    const avoidsRereading = backup.isSourceDamaged;
    return planRegion({
      geometry: header,
      table,
      overlay,
      whole,
      dropped,
      kinds,
      damagedLayers,
      maxShare,
      avoidsRereading,
    });
  }

  private async storeLayer(region: number, { compactions, kinds }: NonNullable<RegionPlan['layer']>, sink: ChunkSink) {
    const firstPage = region * kinds.length;
    const pages: number[] = [];
    for (let page = 0; page < kinds.length; page++) if (kinds[page] === DATA) pages.push(firstPage + page);
    const packs = new Array<string>(Math.ceil(pages.length / PACK_PAGES));
    await this.forEach(packs.keys(), async (pack) => {
      const own = pages.slice(pack * PACK_PAGES, (pack + 1) * PACK_PAGES);
      packs[pack] = await this.index.store(() => this.backup.pages.gather(own), sink);
      sink.report(own.length * PAGE_BYTES);
    });
    return this.index.storeNode(encodeLayer(compactions, packs, kinds), sink, true);
  }

  /** All regions share the limit. */
  private forEach(numbers: Iterable<number>, work: (number: number) => Promise<unknown>): Promise<void> {
    return forEachBounded(numbers, parallelChunks(this.header.chunkSize), (each) => this.slots.run(() => work(each)));
  }
}

interface Changes {
  readonly region: number;
  readonly candidates: RegionCandidates;
  readonly table: ChunkHashes;
  readonly layers: readonly Layer[];
  readonly whole: Set<number>;
  readonly dropped: ReadonlySet<number>;
}
