/**
 * The CLI in unusual environments: a full output device, a deleted working directory, other locales and other users.
 */
import { spawn } from 'node:child_process';
import { chmod } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { LAUNCHER } from './run.ts';
import { type TestNode, testNode } from './test-node.ts';

let node: TestNode;
beforeAll(async () => {
  node = await testNode();
  await node.admin.request('createVolume', { body: { name: 'disk', size: 1024 * 1024 } });
  await node.admin.request('snapshotVolume', { name: 'disk', body: { name: 'disk@then' } });
});
afterAll(() => node.stop());

/** Runs a shell script in which "$@" is the CLI. */
function shell(script: string, args: readonly string[], options: { uid?: number; env?: Record<string, string> } = {}) {
  const child = spawn('sh', ['-c', script, 'sh', process.execPath, LAUNCHER, ...args], {
    ...(options.uid === undefined ? {} : { uid: options.uid }),
    cwd: node.directory,
    env: { PATH: process.env['PATH'], ARCHIPELAGO_SOCKET: node.socketPath, ...options.env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const texts = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => {
      texts[name] += text;
    });
  }
  return new Promise<{ status: number | null; stdout: string; stderr: string }>((resolve) => {
    child.once('close', (status) => resolve({ status, ...texts }));
  });
}

/** One command for each kind of output: tables, single values, scripts, long lists, help, and an image. */
const COMMANDS = [
  'volume ls',
  'volume info disk',
  'volume uri disk',
  'volume create made --size 1M',
  'volume snapshot disk made@now',
  'volume clone disk@then cloned',
  'volume label disk a=b',
  'volume resize disk --size 2M',
  'volume rename made renamed',
  'volume diff disk@then disk',
  'volume check disk',
  'volume open disk',
  'volume close disk',
  'volume lock disk',
  'volume unlock disk',
  'volume migrate disk --to n1',
  'volume export disk -',
  'volume export disk /dev/stdout',
  'volume rm cloned',
  'cluster status',
  'cluster invite',
  'cluster transfer-leader n1',
  'cluster upgrade',
  'cluster upgrade --finish',
  'cluster remove n1',
  'node drain n1',
  'gc run',
  'gc status',
  'completion bash',
  '--help',
  '--version',
];

describe('with standard output on a full disk', () => {
  it.each(COMMANDS)('%s prints one error with a code', async (command) => {
    const asJson = command.startsWith('--') ? [] : ['--json'];
    const { status, stderr } = await shell('"$@" > /dev/full', [...command.split(' '), ...asJson]);
    expect(status).toBeOneOf([1, 3, 4]);
    expect(stderr.split('\n'), stderr).toHaveLength(asJson.length === 0 ? 3 : 2);
    if (asJson.length === 0) expect(stderr).toMatch(/^error: .*no space left\nhint: /);
    else if (status === 1) expect(JSON.parse(stderr).error).toMatchObject({ code: 'no-space' });
  });
});

describe('in a deleted working directory', () => {
  const removed = 'mkdir gone && cd gone && rmdir ../gone && "$@"';

  it('runs commands that do not need the directory', async () => {
    const { status, stdout } = await shell(removed, ['volume', 'uri', 'disk']);
    expect([status, stdout]).toEqual([0, expect.stringContaining('nbd+unix:///disk')]);
  });

  it.each(['volume import image.raw x', 'volume export disk image.raw', 'up'])(
    '%s reports the missing directory',
    async (command) => {
      const { status, stderr } = await shell(removed, [...command.split(' '), '--json']);
      expect([status, JSON.parse(stderr.trim().split('\n').at(-1)!)]).toMatchObject([
        3,
        { error: { message: expect.stringContaining('current directory') } },
      ]);
    },
  );
});

describe('in a non-UTF-8 locale', () => {
  it('prints names unchanged', async () => {
    await node.admin.request('createVolume', { body: { name: 'Größe Ω', size: 1024 } });
    const { stdout } = await shell('"$@"', ['volume', 'info', 'Größe Ω'], { env: { LC_ALL: 'C' } });
    expect(stdout).toMatch(/^name: +Größe Ω$/m);
  });

  it('rejects a name that is not UTF-8, and leaves other volumes alone', async () => {
    await node.admin.request('createVolume', { body: { name: 'caf\ufffd', size: 1024 } });
    for (const command of ['volume rm', 'volume info', 'volume export']) {
      const { status, stderr } = await shell(`"$@" "$(printf 'caf\\351')" out`, command.split(' '));
      expect([status, stderr]).toEqual([
        2,
        expect.stringMatching(/^error: the argument 'caf\\xe9' is not valid UTF-8\nhint: /),
      ]);
    }
    // A name that really contains U+FFFD is accepted.
    expect(await shell('"$@"', ['volume', 'rm', 'caf\ufffd'])).toMatchObject({ status: 0 });
  });
});

it('warns about a new name that looks like an existing one', async () => {
  const warned = await shell('"$@"', ['volume', 'create', 'disk\u200b', '--size', '1M']);
  expect(warned).toMatchObject({
    status: 0,
    stderr: "warning: 'disk\\u{200b}' looks like 'disk', which is another volume\n",
  });
  expect((await shell('"$@"', ['volume', 'create', 'other', '--size', '1M'])).stderr).toBe('');
});

it('reports the missing permission to a user without access to the node', async () => {
  await chmod(node.socketPath, 0o600);
  await chmod(node.directory, 0o755);
  const isRoot = process.getuid?.() === 0;
  const { status, stderr } = await shell('"$@"', ['volume', 'ls'], isRoot ? { uid: 65534 } : {});
  expect([status, stderr]).toEqual(
    isRoot ? [1, expect.stringMatching(/^error: no permission for .*\nhint: /)] : [0, ''],
  );
});
