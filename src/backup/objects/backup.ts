/** Backs up the objects of a cluster as a series of parts (docs/design/adr/0046-object-backups.md). */
import type { ObjectBackup } from '../../api/backups/objects.ts';
import type { PieceSource } from '../../objects/index.ts';
import { ChunkIndex } from '../chunks/chunk-index.ts';
import { BackupWriter, ChunkLost, type StreamSource } from '../create/writer.ts';
import type { Header } from '../manifest.ts';
import { randomId } from '../target/format.ts';
import { PartData } from './part-data.ts';
import { PART_WEIGHT, type ScannedPart, scanParts, storeData } from './part-rows.ts';
import { partName, writeRows } from './parts.ts';
import { PreviousParts } from './previous.ts';
import { ProblemList } from './problems.ts';
import { decodePieces, type PieceData } from './protocol.ts';
import type { ObjectBackupRequest } from './requests.ts';
import { CHUNK_BYTES, type StoredRow, sortKeyOf } from './rows.ts';
import { inTransfer, type ObjectContext, type TransferContext } from './transfer.ts';

/** The cluster may no longer have all pieces of a lost pack, so its part is written again with other packs. */
const MAX_ATTEMPTS = 3;

const emptyResult = (): ObjectBackup => ({
  parts: [],
  accounts: [],
  buckets: 0,
  objects: 0,
  versions: 0,
  bytes: 0,
  readBytes: 0,
  transferredBytes: 0,
  omitted: { temporaryUrlKeys: 0, publicLinks: 0, unfinishedUploads: 0 },
  damaged: { count: 0, first: [] },
});

/** The target must be initialized. Each part is a finished backup, even if a later one fails. */
export async function backupObjects(request: ObjectBackupRequest, outer: ObjectContext): Promise<ObjectBackup> {
  const result = await inTransfer('backup', outer, async (context) =>
    new SeriesWriter(request, await PreviousParts.open(request.previous, context), context).run(),
  );
  return result ?? emptyResult();
}

class SeriesWriter {
  private readonly request: ObjectBackupRequest;
  private readonly previous: PreviousParts;
  private readonly context: TransferContext;
  private readonly series = randomId();
  private readonly result = emptyResult();
  private readonly damaged = new ProblemList();

  constructor(request: ObjectBackupRequest, previous: PreviousParts, context: TransferContext) {
    this.request = request;
    this.previous = previous;
    this.context = context;
  }

  async run(): Promise<ObjectBackup> {
    const { call, target } = this.context;
    await call('beginBackup', { withSecrets: target.isEncrypted });
    for await (const part of scanParts(this.context, this.request.partWeight ?? PART_WEIGHT))
      for (const row of await this.writePart(part, this.context, 1)) this.count(row);
    const { resets, ...omitted } = await call('finishBackup', {});
    return { ...this.result, damaged: this.damaged.view, omitted, ...(resets && { resets }) };
  }

  private async writePart(part: ScannedPart, context: TransferContext, attempt: number): Promise<StoredRow[]> {
    const { previous, result } = this;
    const scanned = part.groups.flat();
    const ids = new Set(scanned.flatMap((row) => (row.kind === 'piece' && row.id) || []));
    const [from = '', to = ''] = [scanned[0], scanned.at(-1)].map((row) => row && sortKeyOf(row));
    const { locations: inherited, bases } = await previous.findInRange(ids, { from, to });
    const header = this.headerOf(part);
    let rows: StoredRow[] = [];
    const source: StreamSource = {
      id: header.id,
      bases,
      produce: async (sink) => {
        const data = new PartData({ sink, previous, inherited, read: (sources) => this.read(sources) });
        rows = await storeData(part, data, context);
        await writeRows(rows, sink);
        return { ...header, size: data.nextIndex * CHUNK_BYTES };
      },
      confirm: async () => this.request.confirmPart?.(),
    };
    // The writer would count the padding of the chunks.
    const onProgress = () => context.onProgress?.({ doneBytes: result.readBytes, totalBytes: null });
    try {
      const { transferredBytes } = await new BackupWriter(source, { ...context, onProgress }).run();
      result.transferredBytes += transferredBytes;
      result.parts.push(header.id);
      return rows;
    } catch (error) {
      if (!(error instanceof ChunkLost) || attempt === MAX_ATTEMPTS) throw error;
      result.transferredBytes += error.traffic.transferredBytes;
      return this.writePart(part, { ...context, chunks: new ChunkIndex(context.target) }, attempt + 1);
    }
  }

  private async read(sources: PieceSource[]): Promise<PieceData[]> {
    const pieces = decodePieces(await this.context.call('read', { sources }));
    for (const data of pieces) if (typeof data !== 'string') this.result.readBytes += data.byteLength;
    return pieces;
  }

  private headerOf({ isLast, isSplit = false }: ScannedPart): Omit<Header, 'size' | 'dataBytes'> {
    const { clock, clusterId } = this.context;
    const { run, schedule } = this.request;
    const createdAt = new Date(clock.wallMs()).toISOString();
    return {
      id: randomId(),
      part: 'objects',
      run,
      schedule,
      clusterId,
      createdAt,
      volume: 'archipelago-objects',
      volumeId: '0',
      labels: {},
      blockSize: CHUNK_BYTES,
      chunkSize: CHUNK_BYTES,
      snapshotId: partName({ series: this.series, number: this.result.parts.length, isLast, isSplit }),
      snapshotRoot: null,
      snapshotAt: createdAt,
    };
  }

  private count(row: StoredRow): void {
    const { result } = this;
    if (row.kind === 'account') result.accounts.push(row.account);
    if (row.kind === 'bucket') result.buckets++;
    if (row.kind === 'gap')
      this.damaged.add(row, row.isRange ? `the records after it are unreadable: ${row.problem}` : row.problem);
    if (row.kind !== 'version') return;
    result[row.isLatest && !row.settings.isMarker ? 'objects' : 'versions']++;
    result.bytes += row.settings.size;
  }
}
