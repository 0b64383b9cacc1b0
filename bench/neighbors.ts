/**
 * The latency of a quiet guest and a quiet tenant beside a neighbor's expensive requests, compared with MinIO.
 *
 * One node serves all clients. The quiet ones send one request of 4 KiB at a time, and every fourth is a write. The
 * neighbor runs each operation with 2 and with 256 requests in flight. Each row reports the quiet clients' p99 latency
 * at 256 and its ratio to that at 2, the neighbor's own rate, and the longest event loop turn of any process of the
 * node in CPU time. MinIO runs the S3 rows, with one key for both tenants, and must be on the PATH. Arguments:
 *
 *     --only a,b          rows, or the groups `s3`, `swift` and `volume`. `--list` names the rows
 *     --seconds N         the length of each measurement (default 5). The requests in flight then complete
 *     --accounts N        the accounts, each with a bucket (default 1900)
 *     --objects N         the objects of the listed bucket (default 5000)
 *     --batch N           the names in a bulk delete, and the segments of a static manifest (default 250, at most 1000)
 *     --blocks N          the allocated blocks of the neighbor's disk (default 8192)
 *     --no-minio          omit MinIO
 *     --checkout FOLDER   measure another installed checkout instead of this one
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { Cluster } from '../chaos/process/cluster.ts';
import { type S3Access, startMinio } from '../chaos/process/minio.ts';
import { forEachBounded } from '../src/base/index.ts';
import type { BenchResult } from './main.ts';
import { fillBuckets, type Operation, S3_LOADS, type Sizes, SWIFT_LOADS } from './neighbors/object-loads.ts';
import { type Latencies, startQuiet } from './neighbors/quiet.ts';
import { type LongTurn, RESOLUTION_MS, TURN_FILE_VARIABLE } from './neighbors/turn-probe.ts';
import { NoisyDisks, VOLUME_LOADS } from './neighbors/volume-loads.ts';
import { figure, note, percentile } from './support/figures.ts';
import { interruptible, type Undoing } from './support/interruptible.ts';
import { ObjectClient } from './support/objects/client.ts';
import { S3Client } from './support/objects/s3-client.ts';

const [FEW, MANY] = [2, 256];
const WARM_UP_SECONDS = 1;
const ROWS = Object.keys({ ...S3_LOADS, ...SWIFT_LOADS, ...VOLUME_LOADS });
const OPTIONS = {
  only: { type: 'string' },
  list: { type: 'boolean', default: false },
  seconds: { type: 'string', default: '5' },
  accounts: { type: 'string', default: '1900' },
  objects: { type: 'string', default: '5000' },
  batch: { type: 'string', default: '250' },
  blocks: { type: 'string', default: '8192' },
  minio: { type: 'boolean', default: true },
  checkout: { type: 'string' },
} as const;

interface Settings extends Sizes {
  readonly rows: readonly string[];
  readonly seconds: number;
  readonly accounts: number;
  readonly blocks: number;
  readonly checkout: string | undefined;
}

interface System {
  readonly prepare: (row: string) => Promise<Operation>;
  readonly measureQuiet: (seconds: number) => Promise<Latencies>;
  /** The file of the turn probe. Null for MinIO. */
  readonly turnFile: string | null;
}

export async function run(args: readonly string[]): Promise<BenchResult[]> {
  const { values } = parseArgs({ args: [...args], options: OPTIONS, allowNegative: true });
  if (values.list) {
    note(ROWS.join('\n'));
    return [];
  }
  const positive = (name: keyof typeof OPTIONS) => {
    if (!(Number(values[name]) > 0)) throw new Error(`--${name} must be a positive number`);
    return Number(values[name]);
  };
  const rows = values.only?.split(',').flatMap(findRows) ?? ROWS;
  const sizes = { objects: positive('objects'), batch: positive('batch'), blocks: positive('blocks') };
  const settings = {
    ...sizes,
    rows,
    seconds: positive('seconds'),
    accounts: positive('accounts'),
    checkout: values.checkout,
  };
  return interruptible(async (undoing) => {
    const directory = mkdtempSync(join(tmpdir(), 'bench-'));
    undoing.atEnd(() => rmSync(directory, { recursive: true, force: true }));
    const results: BenchResult[] = [];
    const node = await startNode(directory, settings, undoing);
    for (const row of rows) results.push(...(await measureRow(row, node, settings.seconds, undoing.signal)));
    const s3Rows = rows.filter((row) => values.minio && row in S3_LOADS);
    if (s3Rows.length === 0) return results;
    const minio = await startPeer(directory, settings, undoing);
    for (const row of s3Rows) results.push(...(await measureRow(row, minio, settings.seconds, undoing.signal)));
    return results;
  });
}

function findRows(name: string): string[] {
  const rows = ROWS.filter((row) => row === name || row.startsWith(`${name}/`));
  if (rows.length === 0) throw new Error(`no row '${name}'; there are: ${ROWS.join(', ')}`);
  return rows;
}

async function startNode(directory: string, settings: Settings, { atEnd, signal }: Undoing): Promise<System> {
  const { rows, checkout } = settings;
  const turnFile = join(directory, 'turns');
  const cluster = new Cluster(directory, checkout && resolve(checkout, 'bin/archipelago.js'));
  const probe = import.meta.resolve('./neighbors/turn-probe.ts');
  process.env[TURN_FILE_VARIABLE] = turnFile;
  process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} --import=${probe}`;
  await cluster.up('--nodes', '1');
  atEnd(() => cluster.endEverything());
  const admin = cluster.admin('n1');
  const noisy = (await cluster.jsonVia('n1', 'account', 'create', 'noisy')) as {
    s3: S3Access;
    key: string;
    authUrl: string;
  };
  const addAccount = async (account: string): Promise<S3Access> => {
    const { s3 } = await admin.request('addUser', { body: { account, user: 'admin' } });
    return { ...s3!, endpoint: noisy.s3.endpoint };
  };
  note(`creating ${settings.accounts} accounts and the neighbor's data`);
  await forEachBounded(Array(Math.max(0, settings.accounts - 2)).keys(), 16, async (place) => {
    const client = new S3Client(await addAccount(`idle${place}`), signal);
    await client.ask('PUT', `idle${place}`, new Uint8Array()).finally(() => client.close());
  });
  const [s3, swift] = [new S3Client(noisy.s3, signal), new ObjectClient(MANY)];
  for (const client of [s3, swift]) atEnd(() => client.close());
  await swift.signIn(noisy.authUrl, 'noisy:admin', noisy.key);
  const disks = new NoisyDisks(admin, (volume) => cluster.uri(volume, 'n1'));
  atEnd(() => disks.closeClones());
  if (rows.some((row) => !(row in VOLUME_LOADS))) await fillBuckets(s3, settings);
  if (rows.some((row) => row in VOLUME_LOADS)) await disks.createImage(settings.blocks);
  await admin.request('createVolume', { body: { name: 'quiet', size: 1 << 30 } });
  const measureQuiet = await startQuiet({ s3: await addAccount('quiet'), uri: cluster.uri('quiet', 'n1') }, atEnd);
  const prepare = async (row: string) => {
    await disks.closeClones();
    return S3_LOADS[row]?.(s3, settings) ?? SWIFT_LOADS[row]?.(swift, settings) ?? VOLUME_LOADS[row]!(disks);
  };
  // The start of a process is a long turn, so each one that has the probe has written a line.
  for (const role of ['control', 'data', 'index', 'objects'])
    if (!readTurns(turnFile).some((turn) => turn.role === role)) throw new Error(`the ${role} process has no probe`);
  return { prepare, measureQuiet, turnFile };
}

async function startPeer(directory: string, settings: Settings, { atEnd, signal }: Undoing): Promise<System> {
  const { endpoint, accessKey, secretKey } = await startMinio(join(directory, 'minio'), atEnd);
  const access = { endpoint, accessKey, secretKey };
  const s3 = new S3Client(access, signal);
  atEnd(() => s3.close());
  await fillBuckets(s3, settings);
  const measureQuiet = await startQuiet({ s3: access, uri: null }, atEnd);
  return { prepare: (row) => S3_LOADS[row]!(s3, settings), measureQuiet, turnFile: null };
}

async function measureRow(row: string, system: System, seconds: number, signal: AbortSignal): Promise<BenchResult[]> {
  const few = await measure(row, system, FEW, seconds, signal);
  const many = await measure(row, system, MANY, seconds, signal);
  const isOurs = system.turnFile !== null;
  const title = isOurs ? row : `${row}, MinIO`;
  const latency = (client: keyof Latencies) => {
    const bar = isOurs ? ({ of: 'ratio', limit: 3 } as const) : null;
    return figure(`${title}: ${client} p99`, percentile(many[client], 99), percentile(few[client], 99), 'ms', bar);
  };
  const results = [figure(`${title}: neighbor's rate`, many.rate, few.rate, 'a second', null), latency('tenant')];
  if (!isOurs) return results;
  const turns = [...few.turns, ...many.turns].sort((a, b) => b.cpuMs - a.cpuMs);
  const { role, cpuMs } = turns[0] ?? { role: 'any', cpuMs: RESOLUTION_MS };
  const bar = { of: 'ours', limit: 100 } as const;
  return [...results, latency('guest'), figure(`${title}: longest turn (${role})`, cpuMs, null, 'ms', bar)];
}

/** The turns and the rate include the warm-up, and the time in which the last requests complete. */
async function measure(row: string, system: System, inFlight: number, seconds: number, signal: AbortSignal) {
  const { turnFile, measureQuiet } = system;
  const operation = await system.prepare(row);
  if (turnFile !== null) writeFileSync(turnFile, '');
  const beganMs = performance.now();
  let [count, isOver] = [0, false];
  const sendRequests = async () => {
    while (!isOver && !signal.aborted) await operation(count++);
  };
  const quiet = measureQuiet(Math.min(seconds, WARM_UP_SECONDS))
    .then(() => measureQuiet(seconds))
    .finally(() => {
      isOver = true;
    });
  const [latencies] = await Promise.all([quiet, Promise.all(Array.from({ length: inFlight }, sendRequests))]);
  signal.throwIfAborted();
  const rate = (count * 1000) / (performance.now() - beganMs);
  return { ...latencies, rate, turns: turnFile === null ? [] : readTurns(turnFile) };
}

function readTurns(file: string): LongTurn[] {
  return readFileSync(file, 'utf8')
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));
}
