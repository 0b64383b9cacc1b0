/** `archipelago sync` and `share` as commands, on one node, next to `swift`. */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, statSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import { cli } from '../../gateway/cli/run.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { run } from '../support/processes.ts';

const DROP_ROOT = ['setpriv', '--bounding-set=-dac_override,-dac_read_search', '--inh-caps=-all'];

requireTools(['swift', 'setpriv'])('sync and share', () => {
  daemonTest('exchange files with swift and with another account', async () => {
    const cluster = await startCluster({ nodes: 1, store: 'file' });
    const directory = dirname(cluster.directory);
    const create = async (account: string) => {
      const { authUrl, key } = await cluster.json<{ authUrl: string; key: string }>('account', 'create', account);
      return { ST_AUTH: authUrl, ST_USER: `${account}:admin`, ST_KEY: key };
    };
    const [demo, other] = [await create('demo'), await create('other')];
    const output = async (env: Record<string, string>, line: string) => {
      const { status, stdout, stderr } = await cli(line.split(' '), { cwd: directory, env });
      // A slow host adds progress notices.
      expect([status, stderr.replace(/^Waiting for .*\n/gm, '')]).toEqual([0, '']);
      return stdout;
    };
    const tool = (program: string, ...args: string[]) => run(program, args, { directory, environment: demo });
    mkdirSync(join(directory, 'in/hollow'), { recursive: true });
    writeFileSync(join(directory, 'in/note'), 'text');
    utimesSync(join(directory, 'in/note'), 1e9, 1e9);
    const data = randomBytes(5 << 20).fill(1, (5 << 20) - 1);
    writeFileSync(join(directory, 'in/disk'), data);
    truncateSync(join(directory, 'in/disk'), 13 << 20);

    expect(await output(demo, 'sync in object:/demo/box/in')).toBe('Copied 2 files of 13.0M, transferring 5.0M.\n');
    const block = filesBelow(cluster.directory).find((path) => readFileSync(path).includes(data.subarray(-64)))!;
    writeFileSync(block, 'damage', { flag: 'r+' });
    const damaged = await cli(['sync', 'object:/demo/box/in/disk', 'disk'], { cwd: directory, env: demo });
    expect([damaged.status, existsSync(join(directory, 'disk'))]).toEqual([1, false]);
    expect(await output(demo, 'sync in object:/demo/box/in --verify')).toContain('transferring 1M;');
    await tool('swift', 'download', 'box', '--output-dir', 'swift');
    await tool('diff', '-r', 'in', 'swift/in');
    expect(statSync(join(directory, 'swift/in/note')).mtimeMs).toBe(1e12);
    await tool('swift', 'upload', 'segmented', 'in', '--segment-size', '3M', '--use-slo');
    expect(await output(demo, 'sync in object:/demo/segmented/in')).toBe('Nothing to copy; 2 unchanged.\n');

    expect(await output(demo, 'share object:/demo/segmented/in/note --public')).toMatch(/^public URL: +http:/m);
    expect(await output(demo, 'share object:/demo/box/in --read other')).toMatch(/^read: +other$/m);
    expect(await output(other, 'share ls')).toBe('SHARED WITH YOU      ACCESS\nobject:/demo/box/in  read\n');
    expect(JSON.parse(await output(other, 'sync object:/demo/box/in out --json'))).toMatchObject({
      files: 2,
      transferredBytes: (8 << 20) + 4,
    });
    await tool('diff', '-r', 'in', 'out');

    // An unreadable folder must not look empty. Root can read it unless it drops its capabilities.
    mkdirSync(join(directory, 'closed/in'), { recursive: true, mode: 0o700 });
    await tool('chmod', '0', 'closed/in');
    const command = [process.execPath, cluster.launcher, 'sync', 'closed', 'object:/demo/box', '--delete'];
    const [program, ...args] = [...(process.getuid?.() === 0 ? DROP_ROOT : []), ...command];
    await expect(tool(program!, ...args)).rejects.toThrow(/permission denied.*nothing was deleted/s);
    await tool('chmod', '700', 'closed/in');
    expect(await tool('swift', 'list', 'box')).toContain('in/disk');
  });
});
