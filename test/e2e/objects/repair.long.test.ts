/**
 * `objects check` and `objects repair` with real daemons. The commands run at a node that does not own the object
 * index.
 */
import { readFileSync, rmSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { startCluster } from '../../../chaos/process/cluster.ts';
import { indexOwner, requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import type { IndexCheckView } from '../../../src/api/admin.ts';
import { forEachBounded } from '../../../src/base/index.ts';
import { atTestEnd } from '../support/processes.ts';

const NAMES = Array.from({ length: 120 }, (_, number) => `box/${100 + number}-file`);
const NOTES = Object.fromEntries([1, 2, 3, 4].map((number) => [`x-object-meta-note${number}`, '0'.repeat(250)]));

it('a missing page and a missing header stop garbage collection until a repair, which names what is lost', async () => {
  const cluster = await startCluster(atTestEnd);
  const service = await serveObjects(cluster, 'box');
  const other = () => cluster.names.find((name) => name !== indexOwner(cluster))!;
  const statusOf = async (method: string, path: string) => {
    const response = await requestObject(service, 0, path, {
      method,
      headers: NOTES,
      timeoutMs: 60_000,
      ...(method === 'PUT' && { body: Buffer.from(path) }),
    });
    return typeof response === 'string' ? response : response.status;
  };
  const objects = async (...args: string[]) => {
    const { status, stdout } = await cluster.cli(['objects', ...args], { via: other() });
    return { status, ...(JSON.parse(stdout) as IndexCheckView) };
  };
  const stored = (directory: string) => filesBelow(join(cluster.directory, 'store', directory));
  await forEachBounded(NAMES, 8, async (name) => expect(await statusOf('PUT', name)).toBe(201));
  await cluster.json('gc', 'run', '--now');

  // The owner has the page in its cache.
  expect(await statusOf('HEAD', 'box/160-file')).toBe(200);
  for (const path of stored('pages'))
    if (readFileSync(path).includes('60-file') && readFileSync(path)[6] === 0) rmSync(path);
  expect((await cluster.cli(['gc', 'run'])).error).toMatchObject({
    code: 'corrupt',
    hint: expect.stringContaining('objects repair --i-accept-loss'),
  });
  const found = await objects('check');
  expect(found).toMatchObject({ status: 1, ok: false, lost: [{ kind: 'objects' }] });
  expect(await objects('repair')).toEqual(found);
  expect(await objects('repair', '--i-accept-loss')).toEqual({ ...found, status: 0, repaired: true });
  await cluster.json('gc', 'run');
  const { from, to } = found.lost[0]!;
  const expected = NAMES.map((name) => (`demo/${name}` >= from! && `demo/${name}` < to! ? 404 : 200));
  const statuses = () => Promise.all(NAMES.map((name) => statusOf('GET', name)));
  expect(await statuses()).toEqual(expected);

  expect(await statusOf('PUT', 'box/recent')).toBe(201);
  await cluster.json('gc', 'run');
  for (const path of stored('volumes')) if (basename(path) === 'header') rmSync(path);
  expect(await objects('repair', '--i-accept-loss')).toMatchObject({
    status: 0,
    repaired: true,
    journalLost: false,
    lost: [],
  });
  await cluster.json('gc', 'run');
  expect([await statuses(), await statusOf('GET', 'box/recent')]).toEqual([expected, 200]);
  expect(await objects('check')).toMatchObject({ status: 0, ok: true });
});
