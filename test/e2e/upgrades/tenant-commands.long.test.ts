/** The tenant's commands of this version, against a cluster of 0.5.0 and at each stage of its upgrade. */
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import {
  type FileService,
  indexOwner,
  requestObject,
  serveObjects,
  USER,
} from '../../../chaos/process/file-service.ts';
import { LAUNCHER } from '../../../chaos/process/programs.ts';
import { earlierVersion } from '../../../chaos/process/released.ts';
import { cliInProcess } from '../../gateway/cli/in-process.ts';
import { startCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

/** In a command, `@` stands for the bucket. */
function tenantAt(service: FileService, node: number, bucket: string) {
  const run = (line: string) => {
    vi.stubEnv('ST_AUTH', service.authUrls[node]).stubEnv('ST_USER', USER).stubEnv('ST_KEY', service.key);
    return cliInProcess(line.replaceAll('@', `object:/demo/${bucket}`).split(' '));
  };
  const must = async (line: string) => {
    const result = await run(line);
    expect(result.status, `${bucket}: ${line}: ${result.stderr}`).toBe(0);
    return result;
  };
  const put = (path: string) =>
    eventually(`node ${node + 1} stores ${bucket}${path}`, async () => {
      const response = await requestObject(service, node, bucket + path, { method: 'PUT', timeoutMs: 60_000 });
      return typeof response !== 'string' && response.status < 300;
    });
  return { bucket, run, must, put, json: async (line: string) => JSON.parse((await must(`${line} --json`)).stdout) };
}

type Tenant = ReturnType<typeof tenantAt>;

const statusOf = async (url: string) => (await fetch(url, { method: 'HEAD' })).status;

async function expectBeforeUpgrade({ bucket, run, must, put, json }: Tenant): Promise<void> {
  for (const path of ['', '/notes/plan', '/notes/private/pay', '/drafts/a', '/deleted']) await put(path);
  await must('share @/notes --read other');
  await must('share @/notes/private --read .none');
  await must('objects versioning @ on');
  await must('objects rm @/deleted');
  const state = async () => [await json('share ls'), await json('objects ls @ --versions')];
  const before = await state();
  for (const line of [
    'objects trash @ 30d --yes',
    'objects ls @ --deleted',
    'objects restore @/deleted',
    'objects empty-trash @ --yes',
    'key create laptop --read-only',
    'key ls',
    'key rm default',
    'member add carl',
    'share @/notes --public',
    'share @/notes/plan --public --expires 1h',
    'account reset --yes',
  ])
    expect.soft((await run(`${line} --json`)).stderr, `${bucket}: ${line}`).toContain('unsupported-version');
  for (const line of ['objects mv @/notes/private @/notes/2026', 'objects mv @/notes/private/pay @/notes/'])
    expect.soft((await run(line)).stderr, `${bucket}: ${line}`).toContain('1 hidden object');
  expect(await state()).toEqual(before);

  expect.soft((await must('objects ls')).stdout).not.toContain('Could not check');
  const { publicUrl } = await json('share @/drafts/a --public');
  expect(await statusOf(publicUrl)).toBe(200);
  const { stdout, stderr } = await must('objects mv @/drafts @/final');
  expect([stdout + stderr, await statusOf(publicUrl)]).toEqual([expect.stringContaining('No share or link'), 404]);
}

async function expectAfterUpgrade({ run, must, json }: Tenant): Promise<void> {
  await must('objects trash @ 30d --yes');
  expect(await json('objects restore @/deleted')).toMatchObject({ restored: 1 });
  const { publicUrl } = await json('share @/notes --public --expires 1h');
  await must('objects mv @/notes @/moved');
  expect([await statusOf(`${publicUrl}/plan`), await statusOf(`${publicUrl}/private/pay`)]).toEqual([200, 404]);
  await must('objects rm @/moved --recursive');
  expect(await json('objects restore @/moved --recursive')).toMatchObject({ restored: 2 });
  expect(await statusOf(`${publicUrl}/plan`)).toBe(404);
  await must('key create laptop --read-only');
  await must('account reset --yes');
  expect((await run('objects ls')).stderr).toContain('the key is wrong');
}

it('refuse without a change, whichever version has the gateway and the index, and work after the upgrade', async () => {
  const previous = join(await earlierVersion(5), 'bin/archipelago.js');
  const cluster = await startCluster({ launcher: previous });
  const service = await serveObjects(cluster, 'box');
  const restart = async (node: string, launcher: string) => {
    await cluster.terminate(node);
    cluster.launcher = launcher;
    await cluster.start(node);
    await cluster.ready(node);
  };
  await expectBeforeUpgrade(tenantAt(service, 0, 'box'));

  const upgraded: string[] = [];
  for (const [next, owner] of Object.entries({ n1: 'old', n2: 'new' })) {
    await restart(next, LAUNCHER);
    upgraded.push(next);
    await eventually(`a node of the ${owner} version owns the index`, async () => {
      await tenantAt(service, owner === 'new' ? 0 : 2, 'box').put('');
      const node = indexOwner(cluster)!;
      if (upgraded.includes(node) === (owner === 'new')) return true;
      await restart(node, upgraded.includes(node) ? LAUNCHER : previous);
      return false;
    });
    for (const [gateway, node] of Object.entries({ new: 0, old: 2 }))
      await expectBeforeUpgrade(tenantAt(service, node, `${gateway}-gateway-${owner}-index`));
  }

  await restart('n3', LAUNCHER);
  await cluster.json('cluster', 'upgrade', '--finish');
  await expectAfterUpgrade(tenantAt(service, 0, 'box'));
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
});
