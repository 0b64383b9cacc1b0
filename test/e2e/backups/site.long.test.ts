/** Site backups and restores: tenants, secrets, interruptions and schedules. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { beginRun, finishRun } from '../../../src/backup/site/run.ts';
import { freePorts } from '../../../src/setup/local/ports.ts';
import { cli } from '../../gateway/cli/run.ts';
import { createToken } from '../support/admin-ports.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { reconfigure } from '../support/jobs.ts';
import { LAUNCHER } from '../support/processes.ts';
import { newTarget, startSite, statesOf } from '../support/site.ts';

type Site = Awaited<ReturnType<typeof startSite>>;

const PATIENT = { timeout: 90_000, interval: 200 };
const DENIED = { $metadata: { httpStatusCode: 403 } };

const readableBy = (Bucket: string, ...accounts: string[]) => {
  const Principal = { AWS: accounts.map((account) => `arn:aws:iam::${account}:root`) };
  const Statement = [{ Effect: 'Allow', Principal, Action: 's3:GetObject', Resource: `arn:aws:s3:::${Bucket}/*` }];
  return { Bucket, Policy: JSON.stringify({ Version: '2012-10-17', Statement }) };
};

/** Runs a backup command slowly, and kills it as soon as `count` has grown. */
async function killAfter({ cluster }: Site, args: readonly string[], count: () => Promise<number>): Promise<void> {
  const before = await count();
  const options = ['--bandwidth', '1M', '--socket', cluster.nodes[0]!.adminSocket];
  const child = spawn(process.execPath, [LAUNCHER, 'backup', ...args, ...options], { stdio: 'ignore' });
  const exit = once(child, 'exit');
  onTestFinished(() => void child.kill('SIGKILL'));
  await expect.poll(count, PATIENT).toBeGreaterThan(before);
  child.kill('SIGKILL');
  expect(await exit).toEqual([null, 'SIGKILL']);
}

/** Returns the number of manifests afterwards. */
async function runSchedule({ api, path }: Site, errors: readonly string[] = []): Promise<number> {
  const { runningSince } = await api('runSchedule', { name: 'all' });
  const lastRun = async () => (await api('scheduleInfo', { name: 'all' })).lastRun;
  await expect.poll(lastRun, PATIENT).toMatchObject({ startedAt: runningSince });
  expect.soft((await lastRun())!.failures.map(({ error }) => error.message)).toEqual(errors);
  return readdirSync(join(path, 'manifests')).length;
}

daemonTest('restores a plain target without keys, and gives nothing to another tenant', async () => {
  const target = newTarget('plain');
  const [lost, next] = await Promise.all([startSite(target), startSite(target)]);
  const [anna] = [await lost.addTenant('anna'), await lost.addTenant('bert'), await lost.addUser('carl')];
  await anna.sdk.putBucketPolicy(readableBy('anna-files', 'bert', 'carl'));
  await lost.fill('disk', { account: 'bert' });
  await lost.api('snapshotVolume', { name: 'disk', body: { name: 'disk@1' } });
  await lost.fill('taken');
  const [first, second] = [await lost.backUp(), await lost.backUp()];
  expect(first).toMatchObject({ status: 0, omitted: [expect.stringMatching(/^3 users: .* encrypted/)] });
  expect(second.readBytes).toBe(0);
  expect(second.transferredBytes).toBeLessThan(first.transferredBytes / 100);
  await lost.cluster.json('backup', 'rm', first.run!.id, ...lost.from);

  await next.backUp();
  const stranger = await next.addUser('bert');
  await next.fill('taken');
  const taken = await next.hash('taken');
  const restore = await next.restore('--all');
  expect(restore.status).toBe(1);
  expect(statesOf(restore)).toEqual({
    anna: 'restored',
    bert: 'conflict',
    carl: 'restored',
    disk: 'restored',
    'disk@1': 'restored',
    first: 'present',
    taken: 'conflict',
  });
  expect([await next.hash('taken'), await next.hash('disk@1')]).toEqual([taken, await lost.hash('disk')]);
  expect(await next.api('listAccounts')).toContainEqual(
    expect.objectContaining({ account: 'bert', volumes: 0, objects: 0 }),
  );
  await expect(stranger.read('anna-files', 'note')).rejects.toMatchObject(DENIED);
  await expect(next.restore('latest:disk', 'copy', '--account', 'bert')).rejects.toMatchObject({
    code: 'conflict',
    hint: expect.stringMatching(/backup id [0-9a-f]{16}$/),
  });
  await expect(next.addUser('carl')).rejects.toMatchObject({ code: 'exists' });
  expect(await (await next.addUser('anna', true)).read('anna-files', 'note')).toBe('of anna');
  expect(await (await next.addUser('carl', true)).read('anna-files', 'note')).toBe('of anna');
  expect(statesOf(await next.restore('--all', '--reuse', 'bert'))).toMatchObject({ anna: 'present', disk: 'present' });
  expect(await stranger.read('bert-files', 'note')).toBe('of bert');
});

daemonTest('restores an object, a bucket and an account, with keys and grants only on request', async () => {
  const target = newTarget('encrypted');
  const site = await startSite(target);
  const { api, cluster, restore } = site;
  await api('initBackupTarget', { body: target });
  const [anna, bert] = [await site.addTenant('anna'), await site.addUser('bert')];
  await anna.sdk.putBucketPolicy(readableBy('anna-files', 'bert'));
  await site.fill('disk', { account: 'anna' });
  await api('grantAccess', { name: 'disk', body: { client: 'host1' } });
  await api('createSiteBackup', { body: target });
  const [note, path] = [{ Bucket: 'anna-files', Key: 'note' }, 'object:/anna/anna-files'];

  await anna.sdk.putObject({ ...note, Body: 'newer' });
  expect(await restore(`${path}/note`)).toMatchObject({ status: 1, objects: { conflicts: { count: 1 } } });
  await restore(`${path}/note`, `${path}/old`);
  expect([await anna.read('anna-files', 'note'), await anna.read('anna-files', 'old')]).toEqual(['newer', 'of anna']);
  await expect(restore(`${path}/other`)).rejects.toMatchObject({ code: 'not-found' });

  for (const Key of ['note', 'old']) await anna.sdk.deleteObject({ ...note, Key });
  await anna.sdk.deleteBucket(note);
  expect(await restore(path)).toMatchObject({ status: 0, omitted: [expect.stringContaining('--with-access')] });
  expect(await anna.read('anna-files', 'note')).toBe('of anna');
  await expect(bert.read('anna-files', 'note')).rejects.toMatchObject(DENIED);

  const purge = async () => {
    for (let resume = false; !(await api('purgeAccount', { account: 'anna', body: { resume } })).done; ) resume = true;
  };
  await cluster.json('volume', 'rm', 'disk', '--permanent');
  await purge();
  await site.addUser('anna');
  await expect(restore('--account', 'anna')).rejects.toMatchObject({ code: 'conflict' });
  await purge();
  expect(statesOf(await restore('--account', 'anna'))).toEqual({ anna: 'restored', disk: 'restored' });
  const repeated = await restore('--account', 'anna', '--with-access', '--dry-run');
  expect(repeated.volumes).toMatchObject([{ warnings: [expect.stringContaining('lacks access grants')] }]);
  await expect(anna.read('anna-files', 'note')).rejects.toMatchObject(DENIED);
  await purge();
  await restore('object:/anna', '--with-access');
  for (const { read } of [anna, bert]) expect(await read('anna-files', 'note')).toBe('of anna');
  await api('rotateS3Secret');
  await expect(anna.read('anna-files', 'note')).rejects.toMatchObject(DENIED);
});

daemonTest('restores what a killed or failed run has finished, and resumes a killed restore', async () => {
  const target = newTarget('plain');
  const [lost, next] = await Promise.all([startSite(target), startSite(target)]);
  const names = ['a', 'b', 'c', 'd'];
  for (const name of names) await lost.fill(name, { account: 'anna' });
  await lost.api('labelVolume', { name: 'b', body: { tier: 'gold' } });
  const bases = async () => (await lost.snapshots('b')).length;
  await killAfter(lost, ['create', '--all', '--to', target.target, '--parallel', '1'], bases);
  const partial = await next.restore('--all');
  expect(statesOf(partial)).toMatchObject({ anna: 'restored', a: 'restored' });
  expect(partial.failures).toContain("volume 'd' has no finished backup");

  await lost.backUp();
  await lost.api('labelVolume', { name: 'd', body: { 'archipelago/doubtful': 'a test' } });
  expect(await lost.backUp()).toMatchObject({ status: 1, run: { isComplete: false }, failures: [{ volume: 'd' }] });
  await lost.api('labelVolume', { name: 'd', body: { 'archipelago/doubtful': null } });
  expect((await next.restore('--all', '--label', 'tier=gold')).volumes).toMatchObject([{ name: 'b' }]);
  const imports = async () => (await next.api('listJobs')).jobs.filter(({ kind }) => kind === 'restore').length;
  for (let kill = 0; kill < 2; kill++) await killAfter(next, ['restore', '--all', ...next.from], imports);
  const { status, volumes } = await next.restore('--all');
  expect([status, volumes.at(-1)!.warnings]).toEqual([0, [expect.stringContaining('the older one')]]);
  for (const name of names) expect(await next.hash(name)).toBe(await lost.hash(name));
  expect((await next.api('listVolumes')).map(({ name }) => name)).toEqual([...names, 'first']);
});

daemonTest('replaces a damaged first catalog, and amends it when a name changes hands', async () => {
  const site = await startSite(newTarget('plain'));
  const { api, context, path } = site;
  const request = { id: '0123456789abcdef', schedule: null, isWholeSite: true };
  await site.addUser('anna');
  await site.addTenant('bert');
  await context.target.identity.initialize();
  await beginRun(request, context);
  for (const shard of readdirSync(join(path, 'chunks'))) rmSync(join(path, 'chunks', shard), { recursive: true });
  await beginRun(request, context);
  await api('removeUser', { account: 'anna', user: 'admin' });
  await site.addTenant('anna');
  const { run } = await finishRun(request, context);
  const at = new Date(Date.parse(run.finishedAt!) - 1).toISOString();
  const cutShort = await site.restore('--all', '--dry-run', '--at', at);
  expect([statesOf(cutShort), cutShort.objects?.present.objects]).toEqual([{ bert: 'present' }, 1]);
});

daemonTest('restores through a node, and the confirmed schedule adopts its backups', async () => {
  const target = newTarget('encrypted');
  const [lost, next] = await Promise.all([startSite(target), startSite(target)]);
  await lost.api('initBackupTarget', { body: target });
  const anna = await lost.addTenant('anna');
  await lost.fill('disk');
  await lost.api('snapshotVolume', { name: 'disk', body: { name: 'disk@1' } });
  await lost.api('setTrashRetention', { body: { retentionMs: 60_000 } });
  const token = await createToken(lost.cluster, 'reader', 'reader');
  const access = { target: target.target, key: readFileSync(target.keyFile!, 'base64') };
  await lost.api('createSchedule', { body: { ...access, name: 'all', all: true, cron: '0 0 1 1 *', keep: 1 } });
  await runSchedule(lost);
  const manifests = await runSchedule(lost);

  const address = `127.0.0.1:${(await freePorts(1, '127.0.0.1'))[0]}`;
  await reconfigure(next.cluster, () => `[http]\nlisten = "${address}"`);
  const env = {
    ARCHIPELAGO_URL: `http://${address}`,
    ARCHIPELAGO_TOKEN: await createToken(next.cluster, 'admin', 'admin'),
  };
  const { stdout } = await cli(['backup', 'restore', '--all', ...next.from], { env });
  expect(stdout).toMatch(/trash retention .* restored\n.*archipelago backup confirm\n$/s);
  expect((await fetch(`http://${address}/v1/whoami`, { headers: { authorization: `Bearer ${token}` } })).status).toBe(
    200,
  );
  const log = readFileSync(join(next.cluster.directory, 'n1', 'node.log'), 'utf8');
  expect([log.includes('/v1/site/users'), log.includes(anna.user.s3.secretKey)]).toEqual([true, false]);
  // The first step of a restore that is then interrupted.
  await next.api('beginSiteRestore', { body: { clusterId: 'lost', schedules: [], trashRetentionMs: 0 } });
  await expect(next.api('confirmSiteRestore')).rejects.toThrow('incomplete');
  await next.api('removeToken', { name: 'reader' });
  await next.api('removeUser', { account: 'anna', user: 'admin' });
  expect(statesOf(await next.restore('--all'))).toMatchObject({ reader: 'skipped', 'anna:admin': 'skipped' });

  await expect(next.api('runSchedule', { name: 'all' })).rejects.toThrow('paused');
  expect(await next.cluster.json('backup', 'confirm', '--adopt-backups')).toMatchObject({ schedules: ['all'] });
  expect(await runSchedule(next)).toBeLessThanOrEqual(manifests);
  const { clusterId } = await next.api('whoAmI');
  expect(await next.cluster.json('backup', 'runs', ...next.from)).toMatchObject([{ clusterId, isComplete: true }]);
  expect(await next.cluster.json('backup', 'ls', 'disk', ...next.from)).toMatchObject([{ clusterId }]);
});

daemonTest('resumes no schedule after an incomplete restore, and prunes no backup of the source', async () => {
  const target = newTarget('plain');
  const [source, drill] = await Promise.all([startSite(target), startSite(target)]);
  const manifests = () => readdirSync(join(target.target, 'manifests'));
  await Promise.all([source.addTenant('anna'), source.fill('disk'), drill.addUser('anna')]);
  await source.api('createSchedule', { body: { ...target, name: 'all', all: true, cron: '0 0 1 1 *', keep: 1 } });
  await runSchedule(source);
  const history = manifests();

  expect(statesOf(await drill.restore('--all'))).toMatchObject({ anna: 'conflict', disk: 'restored' });
  await expect.soft(drill.api('resumeSchedule', { name: 'all' })).rejects.toThrow('incomplete');
  await drill.api('confirmSiteRestore', { body: { acceptLoss: true } });
  for (const action of ['pauseSchedule', 'resumeSchedule'] as const) await drill.api(action, { name: 'all' });
  await runSchedule(drill);
  expect(manifests()).toEqual(expect.arrayContaining(history));
  await expect(drill.api('confirmSiteRestore', { body: { adoptBackups: true } })).rejects.toThrow('incomplete');
  const { stdout } = await cli(['backup', 'confirm', '--socket', drill.cluster.nodes[0]!.adminSocket]);
  expect(stdout).toMatch(/are not pruned.*--adopt-backups/);
});

daemonTest('prunes no backup of its own cluster while a restore is incomplete', async () => {
  const target = newTarget('plain');
  const site = await startSite(target);
  const { api } = site;
  const anna = await site.addTenant('anna');
  await api('createSchedule', { body: { ...target, name: 'all', all: true, cron: '0 0 1 1 *', keep: 1 } });
  await runSchedule(site);
  await anna.sdk.putObject({ Bucket: 'anna-files', Key: 'note', Body: 'overwritten' });
  const { status, run } = await site.restore('--all');
  expect(status).toBe(1);

  await runSchedule(site, ['nothing was pruned: a site restore is incomplete']);
  await site.restore('object:/anna/anna-files/note', 'object:/anna/anna-files/old', '--run', run!.id);
  expect(await anna.read('anna-files', 'old')).toBe('of anna');
  await expect(api('confirmSiteRestore')).rejects.toThrow('incomplete');
  await api('confirmSiteRestore', { body: { acceptLoss: true } });
  await runSchedule(site);
  expect(await site.cluster.json('backup', 'runs', ...site.from)).toHaveLength(1);
});

daemonTest('restores accounts that have only a quota or metadata', async () => {
  const target = newTarget('plain');
  const [lost, next] = await Promise.all([startSite(target), startSite(target)]);
  const swift = async ({ user }: Awaited<ReturnType<Site['addUser']>>, method: string, metadata = {}) => {
    const { headers } = await fetch(user.authUrl, { headers: { 'X-Auth-User': 'bert:admin', 'X-Auth-Key': user.key } });
    const token = { 'X-Auth-Token': headers.get('X-Auth-Token')! };
    return (await fetch(headers.get('X-Storage-Url')!, { method, headers: { ...token, ...metadata } })).headers;
  };
  await lost.addUser('anna');
  const quota = await lost.api('setQuota', { account: 'anna', body: { bytes: 4096 } });
  await swift(await lost.addUser('bert'), 'POST', { 'X-Account-Meta-Plan': 'gold' });
  for (const account of ['anna', 'bert']) await lost.api('removeUser', { account, user: 'admin' });
  await lost.backUp();
  const { stdout } = await cli([
    'backup',
    'restore',
    '--all',
    ...next.from,
    '--socket',
    next.cluster.nodes[0]!.adminSocket,
  ]);
  expect(stdout).toContain('Restored 2 accounts, 2 account or bucket settings.');
  expect(await next.api('getQuota', { account: 'anna' })).toEqual(quota);
  expect((await swift(await next.addUser('bert', true), 'HEAD')).get('X-Account-Meta-Plan')).toBe('gold');
});
