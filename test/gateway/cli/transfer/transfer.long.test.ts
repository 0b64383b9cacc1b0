/** Import and export by the real CLI against the real HTTP and NBD servers. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { createWriteStream, openSync, readSync } from 'node:fs';
import { lstat, mkdir, readdir, readFile, stat, symlink, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { waitFor } from '../../../support/wait.ts';
import { image, MIB } from '../image.ts';
import { bytesOf, cli, LAUNCHER, type RunOptions } from '../run.ts';
import { type TestNode, testNode } from '../test-node.ts';

let node: TestNode;
beforeEach(async () => {
  node = await testNode();
});
afterEach(() => node.stop());

const run = (args: readonly string[], options: RunOptions = {}) =>
  cli(args, { socket: node.socketPath, cwd: node.directory, ...options });

async function writeImage(name: string, bytes: Uint8Array): Promise<string> {
  const path = join(node.directory, name);
  await writeFile(path, bytes);
  return path;
}

const names = () => [...node.admin.volumes.keys()];

describe('volume import', () => {
  it('imports a file, pads it and stores no zeros', async () => {
    const bytes = image();
    await writeImage('disk.raw', bytes);
    const { status, json } = await run(['volume', 'import', 'disk.raw', 'a b', '--block-size', '64K', '--json']);
    expect(status).toBe(0);
    expect(json).toMatchObject({ name: 'a b', size: 3 * MIB + 1024, blockSize: 65536, kind: 'volume' });
    expect(node.read('a b', bytes.length).equals(bytes)).toBe(true);
    expect(node.grains('a b')).toBe(17);
    expect(node.admin.importing.size).toBe(0);
  });

  it('reports progress as JSON', async () => {
    await writeImage('disk.raw', image());
    const imported = await run(['volume', 'import', 'disk.raw', 'd', '--progress', 'json', '--json']);
    const exported = await run(['volume', 'export', 'd', 'out.raw', '--progress', 'json', '--json']);
    for (const { status, stderr } of [imported, exported]) {
      expect(status).toBe(0);
      const { progress } = JSON.parse(stderr.trim().split('\n').at(-1)!);
      expect(progress).toEqual({
        doneBytes: expect.any(Number),
        totalBytes: progress.doneBytes,
        bytesPerSecond: expect.any(Number),
        secondsLeft: 0,
      });
      expect(progress.doneBytes).toBeGreaterThan(MIB);
    }
  });

  it('accepts a larger size, and rejects a smaller one', async () => {
    await writeImage('disk.raw', Buffer.alloc(MIB, 7));
    expect((await run(['volume', 'import', 'disk.raw', 'd', '--size', '2M', '--json'])).json.size).toBe(2 * MIB);
    const small = await run(['volume', 'import', 'disk.raw', 'e', '--size', '512K']);
    expect([small.status, small.stderr]).toEqual([2, expect.stringContaining('smaller than the source')]);
    expect(names()).toEqual(['d']);
  });

  it('imports a pipe of unknown size', async () => {
    const bytes = image();
    const { status, json } = await run(['volume', 'import', '-', 'piped', '--json'], { input: bytes });
    expect(status).toBe(0);
    expect(json.size).toBe(3 * MIB + 1024);
    expect(node.read('piped', bytes.length).equals(bytes)).toBe(true);
  });

  it('imports a file on standard input', async () => {
    const path = await writeImage('disk.raw', image());
    const child = spawn(process.execPath, [LAUNCHER, 'volume', 'import', '-', 'd', '--socket', node.socketPath], {
      stdio: [openSync(path, 'r'), 'ignore', 'inherit'],
    });
    expect(await new Promise((resolve) => child.once('close', resolve))).toBe(0);
    expect(node.admin.volumes.get('d')!.size).toBe(3 * MIB + 1024);
    expect(node.admin.calls.some(({ method }) => method === 'resizeVolume')).toBe(false);
  });

  it('imports a file on standard input from its current position', async () => {
    const bytes = image();
    const file = openSync(await writeImage('stream', Buffer.concat([Buffer.from('header'), bytes])), 'r');
    readSync(file, Buffer.alloc(6));
    const child = spawn(process.execPath, [LAUNCHER, 'volume', 'import', '-', 'd', '--socket', node.socketPath], {
      stdio: [file, 'ignore', 'inherit'],
    });
    expect(await new Promise((resolve) => child.once('close', resolve))).toBe(0);
    expect(node.read('d', bytes.length).equals(bytes)).toBe(true);
  });

  it.each(['-', 'disk.raw'])('refuses %s unless it has the length of --source-size', async (source) => {
    const input = image();
    await writeImage('disk.raw', input);
    const expecting = (bytes: number) =>
      run(['volume', 'import', source, 'd', '--source-size', String(bytes)], source === '-' ? { input } : {});
    for (const bytes of [input.length - 1, input.length + 1]) {
      const { status, stderr } = await expecting(bytes);
      expect([status, stderr]).toEqual([2, expect.stringContaining(`not the expected ${bytes}`)]);
      await vi.waitFor(() => expect(names()).toEqual([]));
    }
    expect((await expecting(input.length)).status).toBe(0);
  });

  it('imports an NBD export', async () => {
    const bytes = image();
    await writeImage('disk.raw', bytes);
    await run(['volume', 'import', 'disk.raw', 'one']);
    expect((await run(['volume', 'import', node.admin.uriOf('one', null), 'two'])).status).toBe(0);
    expect(node.read('two', bytes.length).equals(bytes)).toBe(true);
  });

  it.each([
    ['a missing file', ['nothing.raw', 'd'], 3, 'nothing.raw'],
    ['a missing qcow2 file', ['nothing.qcow2', 'd', '--format', 'qcow2'], 3, 'nothing.qcow2'],
    ['a directory', ['.', 'd'], 2, 'is a directory'],
    ['an empty file', ['empty.raw', 'd'], 2, 'is empty'],
    ['empty standard input', ['-', 'd'], 2, 'standard input is empty'],
    ['qcow2 that is not said to be', ['magic.img', 'd'], 2, 'looks like qcow2'],
    [
      'standard input that is not what it is said to be',
      ['-', 'd', '--format', 'qcow2'],
      2,
      'standard input is not in qcow2 format',
    ],
    ['an unknown format', ['empty.raw', 'd', '--format', 'iso'], 2, 'iso'],
    ['a bad name', ['disk.raw', 'a/b'], 2, 'has a "/"'],
    ['a broken URI', ['nbd+unix:///x', 'd'], 2, 'socket=PATH'],
    ['a name that is taken', ['disk.raw', 'taken'], 4, 'taken'],
  ])('refuses %s', async (_what, args, status, message) => {
    await writeImage('empty.raw', Buffer.alloc(0));
    await writeImage('disk.raw', Buffer.alloc(512, 1));
    await writeImage('magic.img', Buffer.from('QFI\xfb\0\0\0\x03 and so on', 'latin1'));
    await node.admin.request('createVolume', { body: { name: 'taken', size: 512 } });
    const result = await run(['volume', 'import', ...args]);
    expect(result.stderr).toContain(message);
    expect(result.status).toBe(status);
    expect(names()).toEqual(['taken']);
  });

  it('leaves no volume when the store is full', async () => {
    await writeImage('disk.raw', image());
    node.onWrite = () => {
      throw Object.assign(new Error('full'), { code: 'ENOSPC' });
    };
    const { status, stderr } = await run(['volume', 'import', 'disk.raw', 'd']);
    expect(status).toBe(1);
    expect(stderr).toContain('error: ');
    await waitFor(() => expect(names()).toEqual([]));
  });

  it.each(['SIGINT', 'SIGTERM', 'SIGKILL'] as const)('leaves no volume after %s', async (signal) => {
    let importer: { kill(signal: NodeJS.Signals): void } | undefined;
    node.onWrite = () => importer?.kill(signal);
    // A pipe that never ends.
    const child = spawn(process.execPath, [
      LAUNCHER,
      'volume',
      'import',
      '-',
      'd',
      '--json',
      '--socket',
      node.socketPath,
    ]);
    importer = child;
    let stderr = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
    });
    child.stdin.on('error', () => undefined);
    child.stdin.write(randomBytes(3 * MIB));
    const status = await new Promise((resolve) => child.once('close', resolve));
    if (signal !== 'SIGKILL') {
      expect(status).toBe(1);
      expect(JSON.parse(stderr).error.message).toContain(`stopped by ${signal}`);
    }
    await waitFor(() => expect(names()).toEqual([]));
  });

  it('reports a node that stops during the import', async () => {
    node.onWrite = () => void node.server.close();
    const result = bytesOf(['volume', 'import', '-', 'd', '--json'], {
      socket: node.socketPath,
      input: randomBytes(4 * MIB),
    });
    const { status, stderr } = await result;
    expect([status, JSON.parse(stderr).error]).toMatchObject([5, { code: 'unavailable' }]);
  });
});

describe('volume export', () => {
  const bytes = image().subarray(0, 3 * MIB);
  beforeEach(async () => {
    await node.admin.request('createVolume', { body: { name: 'd', size: bytes.length } });
    node.write('d', 0, bytes.subarray(0, MIB));
    node.write('d', 3 * MIB - 4, bytes.subarray(3 * MIB - 4));
  });

  it('writes a sparse file from a temporary snapshot, and removes the snapshot', async () => {
    const { status, json } = await run(['volume', 'export', 'd', 'out.raw', '--json']);
    expect([status, json]).toMatchObject([
      0,
      { name: 'd', kind: 'volume', destination: 'out.raw', size: bytes.length },
    ]);
    const path = join(node.directory, 'out.raw');
    expect((await readFile(path)).equals(bytes)).toBe(true);
    expect((await stat(path)).blocks * 512).toBeLessThan(2 * MIB);
    expect(names()).toEqual(['d']);
    expect(node.admin.calls.find(({ method }) => method === 'snapshotVolume')!.input).toEqual({
      name: 'd',
      query: { ifMissing: false },
      body: { name: expect.stringMatching(/^d@export-[0-9a-f]{8}$/) },
    });
  });

  it('fully replaces a longer existing file', async () => {
    await writeImage('out.raw', Buffer.alloc(5 * MIB, 9));
    expect((await run(['volume', 'export', 'd', 'out.raw'])).status).toBe(0);
    expect((await readFile(join(node.directory, 'out.raw'))).equals(bytes)).toBe(true);
  });

  it.each(['-', '/dev/stdout', '/dev/fd/1'])('writes only the image to standard output: %s', async (destination) => {
    const { status, stdout } = await bytesOf(['volume', 'export', 'd', destination, '--json'], {
      socket: node.socketPath,
    });
    expect(status).toBe(0);
    expect(stdout.equals(bytes)).toBe(true);
  });

  it('follows a symbolic link, and makes the file private', async () => {
    await mkdir(join(node.directory, 'backups'));
    await symlink('backups/tonight.raw', join(node.directory, 'link'));
    for (const round of ['new', 'old']) {
      expect((await run(['volume', 'export', 'd', 'link'])).status, round).toBe(0);
      const { mode } = await stat(join(node.directory, 'backups/tonight.raw'));
      expect(mode & 0o777).toBe(0o600);
    }
    expect((await lstat(join(node.directory, 'link'))).isSymbolicLink()).toBe(true);
    expect(await readdir(join(node.directory, 'backups'))).toEqual(['tonight.raw']);
  });

  it.each([
    { options: [], left: 'old', message: 'file too large' },
    { options: ['--in-place'], left: 'half', message: 'the image at backup.raw is incomplete' },
  ])('that fails leaves the $left backup with the options $options', async ({ options, left, message }) => {
    const old = Buffer.alloc(5 * MIB, 'old');
    await writeImage('backup.raw', old);
    const limited = await run(['volume', 'export', 'd', 'backup.raw', ...options], { maxFileKiB: 1024 });
    expect([limited.status, limited.stderr]).toEqual([1, expect.stringContaining(message)]);
    expect((await readFile(join(node.directory, 'backup.raw'))).equals(old)).toBe(left === 'old');
    expect((await readdir(node.directory)).filter((entry) => entry.startsWith('.archipelago'))).toEqual([]);
  });

  it('writes to an NBD export', async () => {
    await node.admin.request('createVolume', { body: { name: 'copy', size: bytes.length } });
    expect((await run(['volume', 'export', 'd', node.admin.uriOf('copy', null)])).status).toBe(0);
    expect(node.read('copy', bytes.length).equals(bytes)).toBe(true);
  });

  it('puts the warning of an export into its JSON result, or else on standard error', async () => {
    await run(['volume', 'create', 'd', '--size', '1M']);
    // This node has no damage records to check.
    const { json, stderr } = await run(['volume', 'export', 'd', 'out.raw', '--json']);
    expect([json, stderr]).toMatchObject([{ warnings: [expect.stringContaining("'d'")] }, '']);
    for (const args of [['other.raw'], ['-', '--json']])
      expect((await run(['volume', 'export', 'd', ...args])).stderr).toContain("warning: 'd'");
  });

  it('exports a snapshot directly', async () => {
    await node.admin.request('snapshotVolume', { name: 'd', body: { name: 's' } });
    expect((await run(['volume', 'export', 's', 'out.raw'])).status).toBe(0);
    expect(node.admin.calls.filter(({ method }) => method === 'snapshotVolume')).toHaveLength(1);
    expect(names()).toEqual(['d', 's']);
  });

  it('shortens the snapshot name for a volume name of maximum length', async () => {
    const name = 'ä'.repeat(127);
    await node.admin.request('renameVolume', { name: 'd', body: { name } });
    expect((await run(['volume', 'export', name, 'out.raw'])).status).toBe(0);
    const { body: request } = node.admin.calls.find(({ method }) => method === 'snapshotVolume')!.input as {
      body: { name: string };
    };
    expect(Buffer.byteLength(request.name)).toBeLessThanOrEqual(255);
    expect(request.name).toMatch(/^ä+@export-/);
  });

  it('removes its snapshot even if the node detects the disconnect late', async () => {
    node.detachMs = 300;
    expect((await run(['volume', 'export', 'd', 'out.raw'])).status).toBe(0);
    expect(node.admin.calls.filter(({ method }) => method === 'removeVolume').length).toBeGreaterThan(1);
    expect(names()).toEqual(['d']);
  });

  it('removes its snapshot and its file after a failure', async () => {
    await node.admin.request('createVolume', { body: { name: 'small', size: 512 } });
    const short = await run(['volume', 'export', 'd', node.admin.uriOf('small', null)]);
    expect(short.status).not.toBe(0);
    const nowhere = await run(['volume', 'export', 'd', 'no/such/directory']);
    expect([nowhere.status, nowhere.stderr]).toEqual([3, expect.stringContaining('no/such/directory')]);
    await truncate(await writeImage('full', Buffer.alloc(0)), 0);
    const full = await run(['volume', 'export', 'd', '/dev/full']);
    expect(full.status).toBe(1);
    expect(names()).toEqual(['d', 'small']);
  });

  it('stops on SIGTERM, and leaves neither a snapshot nor a partial file', async () => {
    await node.admin.request('createVolume', { body: { name: 'large', size: 2 ** 40 } });
    const reader = spawn(process.execPath, [LAUNCHER, 'volume', 'export', 'large', '-', '--socket', node.socketPath], {
      stdio: ['ignore', 'pipe', 'ignore'],
    });
    reader.stdout.once('data', () => reader.kill('SIGTERM'));
    reader.stdout.pipe(createWriteStream('/dev/null'));
    expect(await new Promise((resolve) => reader.once('close', resolve))).toBe(1);
    expect(names()).toEqual(['d', 'large']);
  });
});
