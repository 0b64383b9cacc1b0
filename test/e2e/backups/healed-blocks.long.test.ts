/** A block of an image is damaged and healed. Everything that copies a clone of the image must notice both. */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { run } from '../../../chaos/process/programs.ts';
import { removePermanently } from '../../../src/api/client/permanent-removal.ts';
import { listHeaders } from '../../../src/backup/history/list.ts';
import { createSiteBackup } from '../../../src/backup/site/create.ts';
import { restoresAs, temporaryDirectory } from '../../backup/support.ts';
import { requireTools } from '../../support/tools.ts';
import { MIB } from '../support/backups.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { damageFiles, flipBit, scrub } from '../support/scrub.ts';
import { newTarget, startSite } from '../support/site.ts';

requireTools(['nbdinfo'])('a damaged block', () => {
  daemonTest('marks backups and exports, and counts as changed after its healing', async () => {
    const site = await startSite(newTarget('plain'));
    const { cluster, api, context } = site;
    const service = await serveObjects(cluster, 'box');
    const request = (method: string, name: string, options = {}) =>
      requestObject(service, 0, `box/${name}`, { method, ...options, timeoutMs: 60_000 });
    const copySnapshot = async (name: string) =>
      expect(await request('PUT', name, { headers: { 'x-copy-from': '/snapshots/before' } })).toMatchObject({
        status: 201,
      });
    const changesSince = async (name: string) => {
      const { extents } = await api('diffVolume', { name, query: { to: 'vm' } });
      const map = await run('nbdinfo', ['--json', `--map=qemu:dirty-bitmap:${name}`, cluster.uri('vm', 'n1')]);
      const ranges = extents.map(({ offset, length }) => ({ offset, length }));
      expect((JSON.parse(map) as { type: number }[]).filter(({ type }) => type === 1)).toMatchObject(ranges);
      return ranges;
    };
    const seen = new Set<string>();
    const newManifests = async () =>
      (await listHeaders(context)).headers.filter(({ id, volume }) => volume === 'vm' && !seen.has(id) && seen.add(id));
    const body = randomBytes(5 * MIB);
    await request('PUT', 'image', { body });
    await api('cloneFile', { body: { file: '/demo/box/image', name: 'vm', account: 'demo' } });
    await api('snapshotVolume', { name: 'vm', body: { name: 'before' } });
    await copySnapshot('early');

    // This run copies the damage before anything has found it.
    await damageFiles(cluster)(body.subarray(4 * MIB), flipBit);
    await createSiteBackup({}, context);
    await newManifests();
    await scrub(cluster);
    await copySnapshot('late');
    const sourceDamage = `the block at byte ${4 * MIB} is on record as damaged`;
    const damaged = await createSiteBackup({}, context);
    expect(JSON.stringify(damaged)).toContain(`"path":"/demo/box/late","problem":"${sourceDamage}`);
    expect(await newManifests(), 'the snapshot keeps its part').toMatchObject([{ sourceDamage }]);
    const image = join(temporaryDirectory(), 'vm.raw');
    const refusal = { code: 'corrupt', message: expect.stringContaining(sourceDamage) };
    expect([(await cluster.cli(['volume', 'export', 'vm', image])).error, existsSync(image)]).toMatchObject([
      refusal,
      false,
    ]);
    const exported = await cluster.json('volume', 'export', 'vm', image, '--i-accept-loss');
    expect(exported).toMatchObject({ warnings: [expect.stringContaining(sourceDamage)] });
    expect(
      readFileSync(image).equals(Buffer.concat([body.subarray(0, 4 * MIB), flipBit(body.subarray(4 * MIB))])),
    ).toBe(true);
    expect(await changesSince('before')).toEqual([]);

    await request('PUT', 'image', { body });
    await expect.poll(async () => (await api('scrubStatus')).damagedBlocks, { timeout: 60_000 }).toEqual([]);
    expect(await createSiteBackup({}, context)).toMatchObject({ ok: true });
    const healed = await newManifests();
    expect(healed.map((header) => header.sourceDamage)).toEqual([undefined, undefined]);
    for (const { id } of healed) expect(await restoresAs(context.target, id, body)).toBe(true);
    await api('snapshotVolume', { name: 'vm', body: { name: 'after' } });
    expect([await changesSince('before'), await changesSince('after')]).toEqual([
      [{ offset: 4 * MIB, length: MIB }],
      [],
    ]);

    // The restore also salvages the volume's manifest.
    const manifest = join(site.path, 'manifests', healed.find(({ part }) => part === undefined)!.id);
    writeFileSync(manifest, readFileSync(manifest).with(20, 0));
    const hash = await site.hash('vm');
    await request('DELETE', 'early');
    await removePermanently(api, 'vm');
    const { volumes } = await site.restore('--all', '--i-accept-loss');
    expect(volumes.find(({ name }) => name === 'vm')!.warnings).toContainEqual(expect.stringContaining('salvaged'));
    expect(await site.hash('vm')).toBe(hash);
    expect(await request('GET', 'early')).toSatisfy((response) => body.equals(response.body));
  });
});
