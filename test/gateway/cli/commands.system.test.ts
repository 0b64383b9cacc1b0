/** Runs each command, and checks its request, JSON, text and exit status. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { assessed } from '../../../chaos/fixtures/health-facts.ts';
import { ArchipelagoError, ERROR_CODES } from '../../../src/base/index.ts';
import { IS_LONG_TIER, longOnly } from '../../support/long-only.ts';
import { type Served, serve } from '../admin/serve.ts';
import { cliInProcess } from './in-process.ts';
import { cli, type RunOptions } from './run.ts';

const GIB = 1024 ** 3;

let node: Served;
beforeEach(async () => {
  node = await serve();
  await node.admin.request('createVolume', { body: { name: 'd', size: 10 * GIB, labels: { tier: 'fast' } } });
  await node.admin.request('snapshotVolume', { name: 'd', body: { name: 'd@1' } });
  node.admin.cluster = assessed(node.admin.cluster);
  node.admin.calls.length = 0;
});
afterEach(() => node.stop());

/** The long tier runs each row of the tables as a real process. */
const runRow = IS_LONG_TIER ? cli : cliInProcess;

const run = (line: string, options: RunOptions = {}) => cli(line.split(' '), { socket: node.socketPath, ...options });

describe('a command', () => {
  it.each([
    [
      'volume create v --size 1G',
      'createVolume',
      { body: { name: 'v', size: GIB }, query: { ifMissing: false } },
      { name: 'v', kind: 'volume', size: GIB },
      "Created volume 'v', 1G.",
    ],
    [
      'volume create v --size 512 --block-size 64K',
      'createVolume',
      { body: { name: 'v', size: 512, blockSize: 65536 }, query: { ifMissing: false } },
      { blockSize: 65536 },
      'Created',
    ],
    [
      'volume create --size 1K -- -v',
      'createVolume',
      { body: { name: '-v', size: 1024 }, query: { ifMissing: false } },
      { name: '-v' },
      "'-v'",
    ],
    [
      'volume clone d@1 c',
      'cloneSnapshot',
      { name: 'd@1', body: { name: 'c' }, query: { ifMissing: false } },
      { name: 'c', origin: 'd@1' },
      "Created volume 'c', 10G.",
    ],
    [
      'volume clone d@1 c --size 11G',
      'cloneSnapshot',
      { name: 'd@1', body: { name: 'c', size: 11 * GIB }, query: { ifMissing: false } },
      { size: 11 * GIB },
      '11G',
    ],
    [
      'volume snapshot d s',
      'snapshotVolume',
      { name: 'd', body: { name: 's' }, query: { ifMissing: false } },
      { name: 's', kind: 'snapshot' },
      "Created snapshot 's', 10G.",
    ],
    [
      'volume ls --label tier=fast',
      'listVolumes',
      { query: { label: 'tier=fast', limit: 1000 } },
      [{ name: 'd' }],
      'tier=fast',
    ],
    [
      'volume info d@1',
      'volumeInfo',
      { name: 'd@1', query: { revision: false } },
      { name: 'd@1', origin: 'd' },
      'origin:     d',
    ],
    [
      'volume resize d --size 20G',
      'resizeVolume',
      { name: 'd', body: { size: 20 * GIB, shrink: false, force: false } },
      { size: 20 * GIB },
      "Resized volume 'd', 20G.",
    ],
    [
      'volume resize d --size 1G --shrink',
      'resizeVolume',
      { name: 'd', body: { size: GIB, shrink: true, force: false } },
      { size: GIB },
      '1G',
    ],
    [
      'volume resize d --size 1G --shrink --force',
      'resizeVolume',
      { name: 'd', body: { size: GIB, shrink: true, force: true } },
      { size: GIB },
      '1G',
    ],
    [
      'volume disconnect d',
      'disconnectClients',
      { name: 'd', body: { client: null } },
      { name: 'd' },
      "Disconnected from 'd': n1/1. Writes from earlier connections",
    ],
    [
      'volume disconnect d --client 10.0.0.7',
      'disconnectClients',
      { name: 'd', body: { client: '10.0.0.7' } },
      { name: 'd' },
      '10.0.0.7 at n1',
    ],
    [
      'volume open d --sticky --force',
      'openVolume',
      { name: 'd', body: { shared: false, sticky: true, force: true } },
      { mode: 'exclusive' },
      "'d' is open exclusively at n1.",
    ],
    ['volume rename d e', 'renameVolume', { name: 'd', body: { name: 'e' } }, { name: 'e' }, "Renamed volume 'e'"],
    [
      'volume label d a=1 b=x=y tier-',
      'labelVolume',
      { name: 'd', body: { a: '1', b: 'x=y', tier: null } },
      { labels: { a: '1', b: 'x=y' } },
      'labels:     a=1 b=x=y',
    ],
    [
      'volume revert d d@1',
      'revertVolume',
      { name: 'd', body: { snapshot: 'd@1' } },
      { name: 'd' },
      "Reverted volume 'd', 10G, to 'd@1'.",
    ],
    [
      'volume rm d',
      'removeVolume',
      { name: 'd', query: { ifExists: false, permanent: false } },
      { name: 'd' },
      "Removed volume 'd'",
    ],
    [
      'volume uri d',
      'volumeUri',
      { name: 'd', query: { pinned: false, guest: false, bound: false } },
      { uri: 'nbd+unix:///d?socket=/nowhere/n1/nbd.sock' },
      'nbd+unix:///d?socket=/nowhere/n1/nbd.sock',
    ],
    [
      'volume migrate d --to n2',
      'migrateVolume',
      { name: 'd', body: { to: 'n2' } },
      { name: 'd', from: 'n1', to: 'n2', epoch: '7', pauseMs: 3.25 },
      'from n1 to n2, epoch 7',
    ],
    [
      'volume check d',
      'checkVolume',
      { name: 'd' },
      { name: 'd', ok: true, blocks: 12, pages: 3, problems: [] },
      "'d' passed the check",
    ],
    [
      'cluster status',
      'clusterStatus',
      {},
      { leader: 'n1', term: 3, quorum: true, nodes: [{ name: 'n1' }, { name: 'n2' }, { name: 'n3' }] },
      'leader:  n1, term 3',
    ],
    [
      'cluster remove n2',
      'removeNode',
      { node: 'n2', query: { force: false } },
      { node: 'n2', voters: ['n1'], learners: ['n3'] },
      'Removed n2. Voters: n1; learners: n3.',
    ],
    ['cluster remove n2 --force', 'removeNode', { node: 'n2', query: { force: true } }, { node: 'n2' }, 'Removed n2.'],
    [
      'cluster transfer-leader n2',
      'transferLeader',
      { body: { to: 'n2' } },
      { from: 'n1', to: 'n2', term: 4 },
      'n2 is now the leader, term 4.',
    ],
    [
      'gc adopt --dry-run',
      'adopt',
      { body: { dryRun: true, acceptLoss: false } },
      { collects: false },
      "adopted; formerly 'web'",
    ],
    ['node resume n2', 'resumeNode', { body: { node: 'n2' } }, { node: 'n2', wasDrained: true }, 'Resumed n2.'],
    [
      'gc run --now --no-wait',
      'collect',
      { query: { now: true } },
      { cycle: 1 },
      'Requested garbage collection cycle 1.',
    ],
    ['node drain n2', 'drainNode', { body: { node: 'n2' } }, { node: 'n2', moved: 2 }, 'Moved 2 volumes off n2.'],
  ])('%s', async (line, method, input, json, text) => {
    const words = line.split(' -- ');
    const asJson = await runRow(
      [...words[0]!.split(' '), '--json', ...(words[1] === undefined ? [] : ['--', words[1]])],
      {
        socket: node.socketPath,
      },
    );
    expect([asJson.stderr, asJson.status]).toEqual(['', 0]);
    expect(asJson.json).toMatchObject(json);
    expect(asJson.stdout.trimEnd().split('\n')).toHaveLength(1);
    expect(node.admin.calls).toEqual([{ method, input }]);
    // Repeating a command that changed a name would fail.
    for (const name of ['v', '-v', 'c', 's', 'e']) node.admin.volumes.delete(name);
    if (!node.admin.volumes.has('d')) await node.admin.request('createVolume', { body: { name: 'd', size: 512 } });
    const forEyes = await runRow(line.split(' '), { socket: node.socketPath });
    expect([forEyes.stderr, forEyes.status]).toEqual(['', 0]);
    expect(forEyes.stdout).toContain(text);
  });

  it('cluster upgrade --finish raises the level without a terminal', async () => {
    const { status, stdout } = await run('cluster upgrade --finish');
    expect([status, stdout]).toEqual([0, 'The cluster is at feature level 2. It can no longer be downgraded.\n']);
    expect(node.admin.calls.at(-1)).toEqual({ method: 'finishUpgrade', input: { body: { manyWriters: [] } } });
  });

  it('volume rm --if-exists succeeds if the volume does not exist', async () => {
    expect((await cli(['volume', 'rm', 'x', '--if-exists', '--json'], { socket: node.socketPath })).stdout).toBe(
      'null\n',
    );
    expect(await run('volume rm x --if-exists')).toMatchObject({
      status: 0,
      stdout: "There is no volume or snapshot 'x'.\n",
    });
  });

  it('cluster invite prints only the token on stdout, and instructions on stderr', async () => {
    const asJson = await cli(['cluster', 'invite', '--json'], { socket: node.socketPath });
    expect([asJson.stderr, asJson.json]).toEqual([
      '',
      { id: 'i1', token: 'abc', expiresAt: '1970-01-01T01:00:00.000Z' },
    ]);
    const forEyes = await run('cluster invite --expires 30m');
    expect([forEyes.status, forEyes.stdout]).toEqual([0, 'abc\n']);
    expect(forEyes.stderr).toContain('valid for one use, until 1970-01-01T00:30:00.000Z');
    expect(node.admin.calls.map(({ input }) => input)).toEqual([
      { body: { expiresMs: null } },
      { body: { expiresMs: 1_800_000 } },
    ]);
    for (const time of ['soon', '1', '1y', '-1h'])
      expect((await run(`cluster invite --expires=${time}`)).status).toBe(2);
    expect((await run('cluster invite --expires 8d')).status).toBe(2);
  });

  it('cluster invitations lists pending invitations, and revoke removes one', async () => {
    expect((await run('cluster invitations')).stdout).toBe('ID  EXPIRES\ni1  1970-01-01T00:00:00.000Z\n');
    expect((await run('cluster revoke i1')).stdout).toBe('Revoked invitation i1.\n');
    expect((await run('cluster revoke i2')).status).toBe(3);
  });

  it('cluster backup writes a file that only its owner can read, or to standard output', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'archipelago-'));
    const file = join(directory, 'backup');
    try {
      writeFileSync(file, 'of yesterday', { mode: 0o644 });
      const done = await cli(['cluster', 'backup', file, '--json'], { socket: node.socketPath });
      expect(done.json).toMatchObject({ file, volumes: 2, snapshots: 1, index: 9 });
      expect(done.json).not.toHaveProperty('content');
      expect([readFileSync(file, 'utf8'), statSync(file).mode & 0o777, readdirSync(directory)]).toEqual([
        'all',
        0o600,
        ['backup'],
      ]);
      expect((await run('cluster backup -')).stdout).toBe('all');
      expect((await run(`cluster backup ${file}`)).stdout).toContain(
        '2 volumes and 1 snapshots as of 2026-01-31T12:00:00.000Z',
      );
      expect((await run(`cluster backup ${directory}/none/backup`)).status).toBe(3);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });

  longOnly(it)('round-trips unusual names through the shell and the URL', async () => {
    for (const name of ['50% "of" it', 'a?b#c', 'ä€𝄞', '..', '--', '$(reboot)']) {
      const made = await cli(['volume', 'create', '--size', '512', '--json', '--', name], { socket: node.socketPath });
      expect(made.json).toMatchObject({ name });
      expect((await cli(['volume', 'rm', '--json', '--', name], { socket: node.socketPath })).json).toMatchObject({
        name,
      });
    }
  });

  it('aligns its tables', async () => {
    expect((await run('volume ls')).stdout).toBe(
      [
        'NAME  KIND      SIZE  ALLOCATED  OWNER  CLIENTS  ORIGIN  CREATED               LABELS',
        'd     volume     10G          0  -            0  -       2026-01-02T03:04:05Z  tier=fast',
        'd@1   snapshot   10G          0  -            0  d       2026-01-02T03:04:05Z  -',
        '',
      ].join('\n'),
    );
  });

  it('reports a lost quorum and still prints the status', async () => {
    node.admin.cluster = assessed({ ...node.admin.cluster, quorum: false, leader: null, level: 4 });
    const { status, stdout } = await run('cluster status');
    expect(status).toBe(0);
    expect(stdout).toMatch(/^CRITICAL \[no-leader\] The cluster has no leader\. No volume/);
    expect((await run('cluster status --json')).json).toMatchObject({ quorum: false, leader: null });
  });

  it('prints the report and exits with 1 when the check finds damage', async () => {
    node.admin.checkProblems = ['block 3: checksum'];
    const forEyes = await run('volume check d');
    expect([forEyes.status, forEyes.stdout]).toEqual([1, expect.stringContaining('  block 3: checksum')]);
    const asJson = await run('volume check d --json');
    expect([asJson.status, asJson.json.problems]).toEqual([1, ['block 3: checksum']]);
  });

  it('accepts --json, --socket and --node before the command name', async () => {
    const { status, json } = await cli(['--json', '--socket', node.socketPath, 'volume', 'info', 'd']);
    expect([status, json.name]).toEqual([0, 'd']);
    const uri = await cli(['volume', 'uri', 'd', '--node', 'n3', '--json', '--socket', node.socketPath]);
    expect(uri.json.uri).toContain('/n3/');
  });

  it('ignores a reader that closes the pipe early', async () => {
    for (let i = 0; i < 2000; i++) node.admin.volumes.set(`v${i}`, { ...node.admin.volumes.get('d')!, name: `v${i}` });
    const { stderr } = await run('volume ls', {
      onStart: (child) => child.stdout?.once('data', () => child.stdout?.destroy()),
    });
    expect(stderr).toBe('');
  });
});

describe('exit statuses and errors', () => {
  const EXPECTED: Record<string, number> = {
    'invalid-argument': 2,
    'not-found': 3,
    exists: 4,
    'in-use': 4,
    'stale-epoch': 4,
    'read-only': 4,
    conflict: 4,
    'already-running': 4,
    unavailable: 5,
    timeout: 5,
  };

  it.each(ERROR_CODES)('%s', async (code) => {
    node.admin.failure = new ArchipelagoError(code, 'what happened', { hint: 'what to do' });
    const { status, json, stdout } = await runRow(['volume', 'info', 'd', '--json'], { socket: node.socketPath });
    expect(status).toBe(EXPECTED[code] ?? 1);
    expect(stdout).toBe('');
    expect(json).toEqual({ error: { code, message: 'what happened', hint: 'what to do' } });
  });

  it('indent continuation lines and escape control characters', async () => {
    node.admin.failure = new ArchipelagoError('io-error', 'its log:\nfirst\nhint: \u001b[2J', { hint: 'one\nother' });
    const { stderr } = await run('volume info d');
    expect(stderr).toBe('error: its log:\n  first\n  hint: \\u{1b}[2J\nhint: one\n  other\n');
  });

  it('are plain text without --json', async () => {
    const { status, stdout, stderr } = await run('volume info nothing');
    expect([status, stdout, stderr]).toEqual([
      3,
      '',
      "error: there is no volume 'nothing'\nhint: `archipelago volume ls` lists them\n",
    ]);
  });

  it.each([
    ['volume rm d', 4, (served: Served) => void Object.assign(served.admin.volumes.get('d')!, { clients: 1 })],
    ['volume create d --size 1G', 4, () => undefined],
    ['volume resize d --size 1G', 4, () => undefined],
    ['volume resize d@1 --size 20G', 4, () => undefined],
    ['volume clone d@1 c --size 1G', 2, () => undefined],
    ['volume clone nothing c', 3, () => undefined],
    ['volume migrate d --to n9', 3, () => undefined],
  ])('%s exits with %i', async (line, status, prepare) => {
    prepare(node);
    expect((await run(line)).status).toBe(status);
  });

  it('distinguishes a missing node from one that closes the connection', async () => {
    const nowhere = await run('volume ls --json', { socket: '/nowhere/admin.sock' });
    expect([nowhere.status, nowhere.json.error]).toMatchObject([
      5,
      { code: 'unavailable', message: expect.stringContaining('/nowhere/admin.sock') },
    ]);
    let open = () => {};
    node.admin.gate = new Promise((resolve) => {
      open = resolve;
    });
    const [asked, changed] = [run('volume ls --json'), run('volume rename d e --json')];
    while (node.admin.calls.length < 2) await new Promise((resolve) => setTimeout(resolve, 5));
    await node.server.close();
    open();
    const message = expect.stringContaining('ended the connection');
    expect([(await asked).status, (await asked).json.error]).toMatchObject([5, { code: 'unavailable', message }]);
    // The request was sent, so it may have taken effect.
    expect([(await changed).status, (await changed).json.error]).toMatchObject([5, { code: 'timeout', message }]);
  });
});
