/** The benchmarks still run against the product. Their figures mean nothing at this scale. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { killProcessesNaming } from '../../chaos/process/cluster.ts';
import { run } from '../../chaos/process/programs.ts';
import { eventually, sleep } from '../../chaos/process/wait.ts';
import { CEPH_TOOLS } from '../e2e/support/ceph.ts';
import { atTestEnd } from '../e2e/support/processes.ts';
import { requireTools } from '../support/tools.ts';
import { ROOT } from '../tiers.ts';

const MAIN = join(ROOT, 'bench/main.ts');
const TIMEOUT_MS = 300_000;
const RUNS = [
  'backup --target directory --data 16 --size 32',
  'backup-increments --runs 4 --data 16',
  'backup-night --volumes 6 --data 8',
  'backup-serve --data 16',
  'bucket-requests --volumes 1 --keep 1 --runs 1 --seconds 10 --idle 1',
  'cloud 12 12 1',
  'copy-on-write',
  'dashboard --only rows --volumes 100 --runs 1',
  'disks --only file/flush --turns 1 --seconds 0.2',
  'disks --only ceph/page-cache --peers librbd-writearound --turns 1 --seconds 0.2',
  'encryption --only file/get,portable/read --turns 1 --seconds 0.2',
  'failover --runs 4 --volumes 5',
  'fencing',
  'file-disks --size 64 --clones 2',
  'files --files 2000 --runs 1',
  'ganeti --runs 2',
  'gc --objects 1000',
  'gc-removal',
  'handover --case moves --moves 4 --blocks 100',
  'health',
  'idle --seconds 1',
  'images --data 16 --size 64 --rounds 1',
  'limits --seconds 1',
  'links --seconds 1 --nodes 9',
  'mapping --rounds 1',
  'maps --only bytes',
  'members --members 9 --seconds 1',
  'names --names 10000 --requests-only',
  'nbd-tls --size 16 --rounds 1',
  'neighbors --seconds 0.2 --accounts 10 --objects 20 --batch 4 --blocks 64',
  'net 0.1',
  'objects --only disks --seconds 1 --turns 1',
  'objects --shares 3 --seconds 0.2 --turns 1',
  'objects --only keys --case GET --users 3 --seconds 0.2 --turns 1',
  'qcow2-snapshots --data 16 --rounds 1 --seconds 0.1',
  'qcow2-snapshots --nfs --data 8 --rounds 1 --seconds 0.1',
  'rados --only clone',
  'raft --only ours --turns 1 --seconds 1',
  'scale --machines 20 --disks 60 --seconds 1',
  'schedule-runs --runs 4',
  'site --records 1000',
  'snapshots --snapshots 500',
  'standby --volumes 2 --minutes 0 --seconds 10',
  'standby-space --data 8 --runs 2',
  'sync --files 20 --turns 1',
  'tasks --rounds 1 --scale 0.02',
  'trimmer --seconds 1',
  'versions --only file/flush --turns 1 --seconds 0.2',
  'write-log --runs 1 --fill 4 --volumes 8 --seconds 1',
];
const TOOLS = [
  ...CEPH_TOOLS,
  'chromium',
  'fio',
  'minio',
  'nbdcopy',
  'nbdkit',
  'python3',
  'qemu-img',
  'qemu-system-x86_64',
  'rclone',
  'restic',
  'root',
  'user-mode-linux',
];

/** On SIGTERM a benchmark stops its daemons. */
const bench = (...args: string[]) => run('timeout', ['4m', process.execPath, MAIN, ...args]);

requireTools(TOOLS)('the benchmarks', () => {
  it('each have a small run', async () => {
    expect([...new Set(RUNS.map((line) => line.split(' ')[0]))]).toEqual((await bench()).match(/^\S+/gm));
  });

  it('leave no nodes or files after SIGTERM', { timeout: TIMEOUT_MS }, async () => {
    const directory = mkdtempSync(join(tmpdir(), 'stop-'));
    atTestEnd(() => rmSync(directory, { recursive: true }));
    const child = spawn(process.execPath, [MAIN, 'idle'], { env: { ...process.env, TMPDIR: directory } });
    await eventually('the nodes run', () => globSync(join(directory, 'bench-*/*/cluster.json')).length > 0);
    child.kill('SIGTERM');
    const [status] = await once(child, 'exit');
    await sleep(2000);
    expect(killProcessesNaming(directory)).toBe(0);
    expect(globSync(join(directory, 'bench-*'))).toEqual([]);
    expect(status).toBe(130);
  });

  it.for(RUNS)('report figures: %s', { timeout: TIMEOUT_MS }, async (line) => {
    const { results } = JSON.parse((await bench(...line.split(' '))).trim().split('\n').at(-1)!);
    expect(results).not.toEqual([]);
    for (const result of results) expect(result).toMatchObject({ ours: expect.any(Number) });
  });
});
