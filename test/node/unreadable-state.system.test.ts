/** A file that cannot be examined is not a missing file, and a process whose state is unreadable has not exited. */
import { mkdtempSync, readFileSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { mountOf } from '../../src/blocker/file/system/mount.ts';
import { startFile } from '../../src/cluster/status-records/start-file.ts';
import { presentNodes, readDirectoryFile } from '../../src/daemon/layout.ts';
import { identityOf, isRunning, isStopped, readPidFile } from '../../src/daemon/processes.ts';
import { refuseWithoutLog } from '../../src/daemon/start-checks.ts';
import { isBusy } from '../../src/integrations/host-device/users.ts';
import { openLevelFiles } from '../../src/raft/storage/level-files.ts';
import { refuseUsed } from '../../src/setup/local/new-node.ts';
import { systemError } from '../support/system-errors.ts';

vi.mock('node:fs', async (load) => {
  const real = await load<typeof import('node:fs')>();
  return { ...real, readFileSync: vi.fn(real.readFileSync), readlinkSync: vi.fn(real.readlinkSync) };
});

let home: string;
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'unreadable-'));
});
afterEach(() => {
  vi.resetAllMocks();
  rmSync(home, { recursive: true });
});

const failWith = (name: Parameters<typeof systemError>[0]) => () => {
  throw systemError(name, 'open');
};

it.each<[string, (path: string) => unknown]>([
  ['watermark', async () => (await openLevelFiles(home)).database.close()],
  ['start.json', () => startFile(home).read()],
  ['data.pid', () => refuseWithoutLog({ name: 'n1', dataDirectory: home, raftDirectory: join(home, 'raft') })],
  ['archipelago.json', () => readDirectoryFile(home)],
  ['n1', () => presentNodes(home, { nodes: 1, joined: [] })],
  ['new-node', refuseUsed],
  ['node.pid', readPidFile],
  ['device', isBusy],
])('%s may be missing, but not unreadable', async (name, check) => {
  const path = join(home, name);
  await check(path);
  // A link to itself fails for root too.
  symlinkSync(name, path);
  await expect(async () => check(path)).rejects.toMatchObject({
    code: 'io-error',
    message: expect.stringContaining(path),
  });
});

it('a truncated pid file names no process', () => {
  writeFileSync(join(home, 'node.pid'), '{"pid');
  expect(readPidFile(join(home, 'node.pid'))).toBeNull();
});

it('a lack of descriptors makes no process look dead or stopped', () => {
  const identity = identityOf(process.pid)!;
  vi.mocked(readFileSync).mockImplementation(failWith('EMFILE'));
  expect([isRunning(identity), isStopped(identity.pid)]).toEqual([true, false]);
  expect(isRunning({ ...identity, pid: 2 ** 30 })).toBe(false);
});

it('a failed lookup in sysfs does not look like another mount', () => {
  vi.mocked(readlinkSync).mockImplementation(failWith('ENOENT'));
  expect(mountOf(home)).toBe('');
  vi.mocked(readlinkSync).mockImplementation(failWith('ENOMEM'));
  expect(() => mountOf(home)).toThrow('ENOMEM');
});
