/** Two clusters, and the commands of the guide that moves a plain one to an encrypted one. */
import { createHmac } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { loadConfig } from '../../../src/daemon/config.ts';
import { nodePaths } from '../../../src/daemon/layout.ts';
import { temporaryDirectory } from '../../backup/support.ts';
import { MIB } from '../support/backups.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { readSections, stepsOf } from '../support/guide.ts';
import { Planted } from '../support/planted.ts';
import { LAUNCHER, run } from '../support/processes.ts';
import type { CreatedUser } from '../support/s3.ts';
import { runSchedule } from '../support/schedules.ts';
import { newTarget, startSite } from '../support/site.ts';

const GUIDE = readSections('docs/guides/moving-to-encryption.md');
const VOLUMES = ['base', 'base@golden', 'clone', 'of-object'];

type Site = Awaited<ReturnType<typeof startSite>>;

const nodeOf = ({ cluster }: Site) => loadConfig(nodePaths(cluster.directory, 'n1').config);
const storeOf = (site: Site) => (nodeOf(site).store as { directory: string }).directory;
const gatewayOf = (site: Site) => `http://${nodeOf(site).objects!.host}:${nodeOf(site).objects!.port}`;

function authenticate(site: Site, { account, user, key }: Pick<CreatedUser, 'account' | 'user' | 'key'>) {
  return fetch(`${gatewayOf(site)}/auth/v1.0`, { headers: { 'x-auth-user': `${account}:${user}`, 'x-auth-key': key } });
}

/** Gives anna each kind of credential. Returns a function that lists those which a site accepts. */
async function createCredentials(old: Site, anna: CreatedUser) {
  const bob = await old.cluster.json<CreatedUser>('account', 'create', 'anna', '--user', 'bob', '--member');
  const session = (await authenticate(old, anna)).headers;
  const swift = { 'x-auth-token': session.get('x-auth-token')! };
  const account = new URL(session.get('x-storage-url')!).pathname;
  const note = `${account}/anna-files/note`;
  const send = (method: string, path: string, headers = {}) =>
    fetch(gatewayOf(old) + path, { method, headers: { ...swift, ...headers } });
  await send('POST', account, { 'x-account-meta-temp-url-key': 'secret' });
  await send('POST', `${note}?update`, { 'x-object-public': 'true' });
  const link = new URL((await send('HEAD', note)).headers.get('x-object-public')!, gatewayOf(old)).pathname;
  const expires = Math.floor(Date.now() / 1000) + 3600;
  const signature = createHmac('sha256', 'secret').update(`GET\n${expires}\n${note}`).digest('hex');
  return async (site: Site) => {
    const get = async (path: string, headers = {}) => (await fetch(gatewayOf(site) + path, { headers })).ok;
    const accepted = {
      admin: (await authenticate(site, anna)).ok,
      member: (await authenticate(site, bob)).ok,
      s3: await (await site.connect(anna)).read('anna-files', 'note').then(Boolean, () => false),
      session: await get(note, swift),
      temporaryUrl: await get(`${note}?temp_url_sig=${signature}&temp_url_expires=${expires}`),
      link: await get(link),
    };
    return Object.entries(accepted).flatMap(([kind, isAccepted]) => (isAccepted ? kind : []));
  };
}

daemonTest('moves volumes, objects and users to an encrypted cluster, and ends the old credentials', async () => {
  const plainTarget = newTarget('plain');
  const start = (isEncrypted: boolean) => startSite(plainTarget, { store: 'file', isEncrypted });
  const [old, moved] = await Promise.all([start(false), start(true)]);
  const files = temporaryDirectory();
  const printed = new Map<string, string>();
  /** Only the test starts runs. */
  async function type(section: string) {
    for (const { host, command } of stepsOf(section, GUIDE)) {
      const line = command
        .replaceAll(/\/etc\/|\/mnt\/backup\//g, `${files}/`)
        .replace('@hourly', '@yearly')
        .replace(/(?<=--run )\w+/, () => /\b[0-9a-f]{16}\b/.exec(printed.get('archipelago schedule run move')!)![0]);
      const script = `export ARCHIPELAGO_SOCKET=${nodeOf(host === 1 ? old : moved).http.socket}
        archipelago() { ${process.execPath} ${LAUNCHER} "$@"; }
        ${line}`;
      printed.set(command, await run('sh', ['-ec', script]));
    }
  }

  const planted = new Planted();
  const write = (volume: string, label: string, offset: number) =>
    old.withDisk(volume, (disk) => disk.write(offset, planted.content(label, 8192), { fua: true }));
  const anna = await old.addTenant('anna');
  const image = planted.content('object', MIB + 1001);
  await anna.sdk.putObject({ Bucket: 'anna-files', Key: 'image', Body: image });
  await old.fill('base', { account: 'anna' });
  await write('base', 'volume', 0);
  await old.api('snapshotVolume', { name: 'base', body: { name: 'base@golden' } });
  await old.cluster.json('volume', 'clone', 'base@golden', 'clone');
  await old.cluster.json('volume', 'clone', 'object:/anna/anna-files/image', 'of-object');
  // Only a plain store takes a write that is not aligned to sectors.
  await write('clone', 'clone', MIB + 1);
  const acceptedBy = await createCredentials(old, anna.user);
  await old.cluster.json('token', 'create', 'prometheus', '--role', 'reader');
  await old.cluster.json('backup', 'init', plainTarget.target);
  const nightly = ['nightly', '--all', '--cron', '@yearly', '--keep', '7', '--to', plainTarget.target];
  await old.cluster.json('schedule', 'create', ...nightly);

  await type('Copy the volumes');
  await write('base', 'last write', 2 * MIB);
  const lateName = planted.name('object name');
  await anna.sdk.putObject({ Bucket: 'anna-files', Key: lateName, Body: 'late' });
  const hashes = (site: Site) => Promise.all(VOLUMES.map(site.hash));
  const expected = await hashes(old);
  await type('Switch');
  expect(await hashes(moved)).toEqual(expected);
  expect(await acceptedBy(moved)).toEqual(['admin', 'member', 's3', 'session', 'temporaryUrl', 'link']);

  await type('Replace the secrets');
  await expect.poll(() => acceptedBy(moved), { timeout: 30_000 }).toEqual([]);
  // The restored schedule has no consent to its plain target.
  await moved.api('resumeSchedule', { name: 'nightly' });
  expect((await runSchedule(moved.api, 'nightly')).failures).toMatchObject([
    { error: { message: expect.stringContaining('is plain') } },
  ]);
  await moved.api('pauseSchedule', { name: 'nightly' });
  await type('Resume the backups');
  expect(await moved.api('listSchedules')).toMatchObject([{ name: 'nightly', paused: false, lastRun: { ok: true } }]);

  await old.cluster.killAll();
  expect(Object.keys(planted.search(storeOf(old))).sort()).toEqual(planted.labels.sort());
  for (const directory of [storeOf(moved), files]) expect(planted.search(directory)).toEqual({});
  for (const directory of [storeOf(old), join(files, 'move'), plainTarget.target])
    rmSync(directory, { recursive: true });
  await moved.cluster.down();
  await moved.cluster.up();
  expect(await hashes(moved)).toEqual(expected);
  const key = /\b[0-9a-f]{48}\b/.exec(printed.get('archipelago account reset anna --yes')!)![0];
  await moved.connect(anna.user);
  const session = (await authenticate(moved, { ...anna.user, key })).headers;
  const download = async (name: string) => {
    const headers = { 'x-auth-token': session.get('x-auth-token')! };
    return Buffer.from(await (await fetch(`${session.get('x-storage-url')}/anna-files/${name}`, { headers })).bytes());
  };
  expect((await download('image')).equals(image)).toBe(true);
  expect(String(await download(lateName))).toBe('late');
  await expect.poll(moved.findings, { timeout: 60_000 }).toEqual([]);
});
