/** Stores the chunks of a backup that have no place in its table: index nodes and packs. */
import { assert, settleAll } from '../../../base/index.ts';
import { forEachGroup, groupsOfRegions } from '../../layers/chunk-groups.ts';
import {
  type Directory,
  encodeCopy,
  encodeDirectory,
  FANOUT,
  hashesOf,
  type IndexRoot,
  MAX_HEIGHT,
  type NodeRef,
} from '../../layers/format.ts';
import type { ChunkHashes, Geometry } from '../../table.ts';
import type { Target } from '../../target/target.ts';
import type { ChunkSink } from '../writer.ts';
import type { BaseIndex } from './base-index.ts';

/** The salvage of a manifest can correct a root of this size. */
const MAX_ROOT_BYTES = 4096;

export class IndexWriter {
  /** What `inherit` has passed to the sink. */
  readonly inherited: ChunkHashes = new Map();
  private readonly base: BaseIndex;
  private readonly target: Target;
  /** The nodes of the base, which need no upload. */
  private readonly known: ReadonlySet<NodeRef>;
  /** By the negative index that the sink knows a chunk by. An inherited pack has no entry. */
  private readonly contents = new Map<number, () => Promise<Uint8Array>>();
  private readonly stored = new Set<string>();
  private readonly usedNodes: NodeRef[] = [];
  private lastIndex = 0;

  constructor(base: BaseIndex, target: Target) {
    this.base = base;
    this.target = target;
    this.known = new Set([...base.nodes, ...base.regions.values().flatMap(({ refs }) => refs)]);
  }

  /** `read` is called again if the last check finds the chunk missing. */
  async store(read: () => Promise<Uint8Array>, sink: ChunkSink): Promise<string> {
    const index = this.register(read);
    const hash = await sink.store(index, await read());
    this.stored.add(hash);
    return hash;
  }

  /** With `mustSend`, the base's copies of an equal node are checked too. */
  async storeNode(text: string, sink: ChunkSink, mustSend = false): Promise<NodeRef> {
    const content = Buffer.from(text);
    const copies = [0, 1].map((copy) => async () => encodeCopy(content, copy));
    const ref = (await Promise.all(copies.map(async (read) => this.target.hash(await read())))).join('/');
    // `inherit` must not depend on a new node, which a prune may take before the manifest is written.
    this.base.reader.pin(ref, content);
    if (this.known.has(ref) && !mustSend) return ref;
    await settleAll(copies.map((read) => this.store(read, sink)));
    return ref;
  }

  /** Adds levels until the top one fits into the manifest. Only the nodes above a changed region are new. */
  async storeDirectory(regions: Directory, sink: ChunkSink): Promise<IndexRoot> {
    let root: IndexRoot = { height: 0, entries: regions };
    while (root.entries.size > FANOUT || encodeDirectory(root.entries).length > MAX_ROOT_BYTES) {
      const entries: Directory = new Map();
      for (const [position, children] of Map.groupBy(root.entries, ([child]) => Math.floor(child / FANOUT))) {
        const ref = await this.storeNode(encodeDirectory(new Map(children)), sink);
        this.usedNodes.push(ref);
        entries.set(position, {
          dataBytes: children.reduce((sum, [, { dataBytes }]) => sum + dataBytes, 0),
          refs: [ref],
        });
      }
      root = { height: root.height + 1, entries };
    }
    assert(root.height <= MAX_HEIGHT, 'a reader accepts the index');
    return root;
  }

  /** Passes every other chunk of the new backup to the sink. `sent` has the indexes that were put. */
  async inherit(regions: Directory, geometry: Geometry, sent: ReadonlySet<number>, sink: ChunkSink): Promise<void> {
    const add = (index: number, hash: string) => {
      this.inherited.set(index, hash);
      sink.inherit(index, hash);
    };
    const addNode = (ref: NodeRef) => {
      // Either copy repairs the other.
      for (const [copy, hash] of hashesOf(ref).entries())
        if (!this.stored.has(hash))
          add(
            this.register(async () => encodeCopy(await this.base.reader.text(ref), copy)),
            hash,
          );
    };
    this.usedNodes.forEach(addNode);
    await forEachGroup(groupsOfRegions(regions, geometry, this.base.reader), async ({ ref, read }) => {
      addNode(ref!);
      for (const { hash, length, index } of await read()) {
        if (index !== undefined && !sent.has(index)) add(index, hash);
        else if (index === undefined && length !== null && !this.stored.has(hash)) add(--this.lastIndex, hash);
      }
    });
  }

  /** Returns null for an inherited pack. */
  async reread(index: number): Promise<Uint8Array | null> {
    return (await this.contents.get(index)?.()) ?? null;
  }

  private register(read: () => Promise<Uint8Array>): number {
    this.contents.set(--this.lastIndex, read);
    return this.lastIndex;
  }
}
