/** `swift` and `rclone` with objects that they upload in segments. */
import { execFile } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { isGatewayUp } from '../support/object-clients.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const md5 = (bytes: Uint8Array) => createHash('md5').update(bytes).digest('hex');

requireTools(['swift', 'rclone', 'curl'])('large objects', () => {
  daemonTest('swift and rclone upload, replace, move and delete objects in segments', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>('account', 'create', 'demo');
    await eventually('the object gateway runs', () => isGatewayUp(authUrl));
    const session = (await fetch(authUrl, { headers: { 'x-auth-user': 'demo:admin', 'x-auth-key': key } })).headers;
    const request = (path: string, method = 'GET') =>
      fetch(`${session.get('x-storage-url')}/${path}`, {
        method,
        headers: { 'x-auth-token': session.get('x-auth-token')! },
      });
    const storedMd5 = async (path: string) => md5(await (await request(path)).bytes());
    const count = async (container: string) =>
      Number((await request(container, 'HEAD')).headers.get('x-container-object-count'));
    const env = {
      ...process.env,
      ...{ ST_AUTH: authUrl, ST_USER: 'demo:admin', ST_KEY: key },
      ...{ RCLONE_CONFIG: '', RCLONE_SWIFT_AUTH: authUrl, RCLONE_SWIFT_USER: 'demo:admin', RCLONE_SWIFT_KEY: key },
    };
    const shell = async (line: string) =>
      (await promisify(execFile)('sh', ['-c', line], { cwd: cluster.directory, env })).stdout;
    const newFile = (name: string, bytes: number) => {
      const content = randomBytes(bytes);
      writeFileSync(join(cluster.directory, name), content);
      return md5(content);
    };

    for (const [name, flags] of Object.entries({ dlo: '', slo: '--use-slo' })) {
      const upload = `swift upload -S 1M ${flags} box ${name}`;
      newFile(name, 3 * MIB + 1);
      await shell(upload);
      const expected = newFile(name, 2 * MIB + 1);
      await shell(upload);
      expect(await count('box_segments'), 'the previous segments are deleted').toBe(3);
      expect(await shell(`touch ${name}; ${upload} --skip-identical`)).not.toContain('segment');
      await shell(`swift download box ${name} -o downloaded`);
      expect(md5(readFileSync(join(cluster.directory, 'downloaded')))).toBe(expected);
      expect(await shell(`swift download --skip-identical box ${name}`)).toContain('Skipped identical file');
      await shell(`swift delete box ${name}`);
      expect([await count('box'), await count('box_segments')]).toEqual([0, 0]);
    }

    const piped = newFile('piped', 300 << 10);
    await shell('cat piped | rclone rcat :swift:box/piped');
    const chunked = newFile('chunked', 2 * MIB + 1);
    await shell('rclone --swift-chunk-size 1M copy chunked :swift:box');
    // A new modification time alone is a POST.
    await shell('rclone touch -t 2020-01-01T00:00:00 :swift:box/chunked');
    await shell('rclone check --download --one-way :swift:box .');
    await shell('rclone moveto :swift:box/chunked :swift:box/moved');
    expect([await storedMd5('box/piped'), await storedMd5('box/moved')]).toEqual([piped, chunked]);
    expect(await count('box_segments')).toBe(4);
    await shell('rclone delete :swift:box');
    expect([await count('box'), await count('box_segments')]).toEqual([0, 0]);

    // A client must notice a missing segment after the response has begun.
    await shell('swift upload -S 1M --use-slo box slo');
    const segments = (await (await request('box_segments')).text()).trim().split('\n');
    await request(`box_segments/${segments.at(-1)}`, 'DELETE');
    await expect(storedMd5('box/slo')).rejects.toThrow('terminated');
  });
});
