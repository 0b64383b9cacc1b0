/** Reads the index nodes of manifests. A node is untrusted input, and an unreadable one throws `corrupt`. */
import { ArchipelagoError, BoundedMap, forEachBounded } from '../../base/index.ts';
import { ChunkReader } from '../chunks/reader.ts';
import { PARALLEL_REQUESTS, type TargetContext } from '../context.ts';
import { type ChunkHashes, decodeTable, type Geometry } from '../table.ts';
import { ArchivedError, hasCode } from '../target/errors.ts';
import {
  type Directory,
  decodeCopy,
  decodeDirectory,
  decodeLayer,
  FANOUT,
  hashesOf,
  type IndexRoot,
  type Layer,
  type NodeRef,
  regionBytes,
  regionOf,
  regionPages,
} from './format.ts';

const CACHE_BYTES = 32 * 1024 ** 2;

export interface LoadedDirectory {
  readonly regions: Directory;
  /** The nodes below the root. */
  readonly nodes: readonly NodeRef[];
}

/** Receives the regions from `first` to below `end`, whose index is unreadable. */
export type OnLostRegions = (first: number, end: number, problem: string) => void;

export class IndexReader {
  private readonly targetName: string;
  private readonly reader: ChunkReader;
  private readonly texts = new BoundedMap<NodeRef, Buffer>(CACHE_BYTES, ({ length }) => length);
  private readonly pinned = new Map<NodeRef, Buffer>();
  private readonly pending = new Map<NodeRef, Promise<Buffer>>();

  constructor(context: Pick<TargetContext, 'target' | 'chunks'>) {
    this.targetName = context.target.name;
    this.reader = new ChunkReader(context);
  }

  /** Without `onLoss`, an unreadable node fails the call. */
  async directory(root: IndexRoot, geometry: Geometry, onLoss?: OnLostRegions): Promise<LoadedDirectory> {
    const count = Math.ceil(geometry.size / regionBytes(geometry));
    const nodes: NodeRef[] = [];
    let { entries } = root;
    for (let height = root.height - 1; height >= 0; height--) {
      const children: Directory = new Map();
      await forEachBounded(entries, PARALLEL_REQUESTS, async ([position, { refs }]) => {
        const [first, span] = [position * FANOUT, FANOUT ** height];
        const end = Math.min(first + FANOUT, Math.ceil(count / span));
        try {
          const node = this.valid(refs[0], decodeDirectory(await this.text(refs[0]), height, first, end));
          for (const [place, entry] of node) children.set(place, entry);
          nodes.push(refs[0]);
        } catch (error) {
          if (onLoss === undefined || !hasCode(error, 'corrupt')) throw error;
          onLoss(first * span, end * span, error.message);
        }
      });
      entries = children;
    }
    return { regions: entries, nodes };
  }

  async table(ref: NodeRef, region: number, geometry: Geometry): Promise<ChunkHashes> {
    const table = decodeTable(await this.text(ref), geometry);
    const isValid = typeof table !== 'string' && table.keys().every((index) => regionOf(geometry, index) === region);
    return this.valid(ref, isValid ? table : null);
  }

  async layer(ref: NodeRef, geometry: Geometry): Promise<Layer> {
    return this.valid(ref, decodeLayer(await this.text(ref), regionPages(geometry)));
  }

  /** Provides a node that is being written. */
  pin(ref: NodeRef, text: Buffer): void {
    this.pinned.set(ref, text);
  }

  /** Returns the content of the first intact copy. */
  async text(ref: NodeRef): Promise<Buffer> {
    const known = this.pinned.get(ref) ?? this.texts.touch(ref) ?? this.pending.get(ref);
    if (known !== undefined) return known;
    const reading = this.read(ref)
      .then((text) => this.texts.set(ref, text))
      .finally(() => this.pending.delete(ref));
    this.pending.set(ref, reading);
    return reading;
  }

  damaged(problem: string): ArchipelagoError {
    return new ArchipelagoError('corrupt', `the index of a backup in ${this.targetName} is damaged: ${problem}`, {
      hint: '`archipelago backup verify` names the backups; remove them, or restore them with --i-accept-loss',
    });
  }

  private async read(ref: NodeRef): Promise<Buffer> {
    const problems: (string | ArchivedError)[] = [];
    for (const [copy, hash] of hashesOf(ref).entries()) {
      const chunk = await this.reader.read(hash, null).catch((error: unknown) => {
        if (error instanceof ArchivedError) return error;
        throw error;
      });
      if (Buffer.isBuffer(chunk)) return this.valid(ref, decodeCopy(chunk, copy));
      problems.push(chunk);
    }
    // An archived file never counts as lost.
    throw problems.find((each) => each instanceof ArchivedError) ?? this.damaged(problems.join(', and '));
  }

  private valid<Node>(ref: NodeRef, node: Node | null): Node {
    if (node === null) throw this.damaged(`chunk ${hashesOf(ref)[0]} is no valid index node`);
    return node;
  }
}
