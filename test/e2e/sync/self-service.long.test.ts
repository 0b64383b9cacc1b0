/** A tenant has only a URL and a key, and runs as an OS user without access to the cluster's directory. */
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd, LAUNCHER, runBeside } from '../support/processes.ts';
import { type CreatedUser, s3Account } from '../support/s3.ts';
import { eventually } from '../support/wait.ts';

const NOBODY = 65534;
const FILES = 10_000;
const PATIENCE_MS = 300_000;

type Tenant = Awaited<ReturnType<typeof logIn>>;

async function logIn({ account, user, key, authUrl }: CreatedUser) {
  const home = mkdtempSync(join(tmpdir(), 'arch-tenant-'));
  atTestEnd(() => rmSync(home, { recursive: true, maxRetries: 5 }));
  chownSync(home, NOBODY, NOBODY);
  symlinkSync(LAUNCHER, join(home, 'archipelago'));
  symlinkSync(process.execPath, join(home, 'node'));
  const asTenant = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', 'env', '-i'];
  const variables = [`HOME=${home}`, `PATH=${home}:/usr/bin:/bin`, `ARCHIPELAGO_RUN_DIR=${home}/none`];
  async function type(script: string): Promise<string> {
    const ended = await runBeside('setpriv', [...asTenant, ...variables, 'bash', '-ec', script], { directory: home });
    expect(ended.status, `${script}\n${ended.stderr}`).toBe(0);
    return ended.stdout;
  }
  const useKey = (secret: string) =>
    type(`echo ${secret} | archipelago login ${new URL(authUrl).origin} --user ${account}:${user}`);
  await useKey(key);
  return { home, type, useKey, json: async (line: string) => JSON.parse(await type(`archipelago ${line} --json`)) };
}

const statusOf = async (url: string, headers = {}) => (await fetch(url, { method: 'HEAD', headers })).status;

async function replaceKey({ home, type, json, useKey }: Tenant, first: CreatedUser, gateways: readonly string[]) {
  const oldKey = { 'x-auth-user': 'lab:admin', 'x-auth-key': first.key };
  const oldToken = { 'x-auth-token': (await fetch(first.authUrl, { headers: oldKey })).headers.get('x-auth-token') };
  const oldStatuses = () =>
    Promise.all(
      gateways.flatMap((url) => [statusOf(`${url}/auth/v1.0`, oldKey), statusOf(`${url}/v1/AUTH_lab`, oldToken)]),
    );
  const { key } = await json('key create laptop');
  await type(`
    mkdir notes notes/private; echo plan > notes/plan.txt; echo salary > notes/private/pay.txt
    rclone config create lab swift auth=${gateways[1]}/auth/v1.0 user=lab:admin key=${key}
    rclone copy notes lab:team/notes`);
  // The log also shows a 401, which rclone would hide by authenticating again.
  const upload = 'rclone copy notes lab:team/notes --ignore-times --retries 1 --dump headers --log-file rclone.log';
  const uploads = type(`until [ -e stop ]; do ${upload}; done; ${upload}`);
  await eventually('rclone runs', () => existsSync(join(home, 'rclone.log')), PATIENCE_MS);
  await useKey(key);
  expect(Math.max(...(await oldStatuses()))).toBeLessThan(300);
  await json('key rm default');
  expect(await oldStatuses()).toEqual(Array(6).fill(401));
  writeFileSync(join(home, 'stop'), '');
  await uploads;
  const log = readFileSync(join(home, 'rclone.log'), 'utf8');
  expect(log).toContain('HTTP/1.1 201');
  // rclone first tests whether its destination is a file, which gives 404.
  expect(log.match(/HTTP\/1\.1 (?!404)[45].*|.*(ERROR|Error:).*/g)).toBeNull();
}

async function deleteAndRestore({ type, json }: Tenant) {
  await type(`
    mkdir -p data/{0..99}
    for file in {1..${FILES}}; do echo $file > data/$((file % 100))/$file; done
    archipelago objects trash object:/lab/team 30d
    archipelago sync data object:/lab/team/data`);
  expect(await json('objects rm object:/lab/team/data --recursive')).toMatchObject({ deleted: FILES });
  expect(await type('rclone lsf lab:team')).toBe('notes/\n');
  expect(await json('objects ls object:/lab/team --deleted')).toHaveLength(FILES);
  expect(await json('objects restore object:/lab/team/data --recursive')).toMatchObject({ restored: FILES });
  await type('archipelago sync object:/lab/team/data restored; diff -r data restored');
}

async function renameSharedFolder({ type, json }: Tenant, partner: Tenant) {
  await type(`
    archipelago member add carl
    archipelago share object:/lab/team/notes --read partner
    archipelago share object:/lab/team/notes/private --read lab:carl
    archipelago objects mv object:/lab/team/notes/private object:/lab/team/notes/staff
    archipelago objects mv object:/lab/team/notes object:/lab/team/plans`);
  expect(await partner.json('objects ls object:/lab/team')).toMatchObject([{ name: 'plans/plan.txt' }]);
  expect(await json('objects ls object:/lab/team --deleted')).toEqual([]);
}

async function sendLink({ json }: Tenant, gateways: readonly string[]) {
  const { publicUrl } = await json('share object:/lab/team/plans --public --expires 1d');
  const folders = gateways.map((url) => url + new URL(publicUrl).pathname.replace(/\/$/, ''));
  const statuses = (name: string) => Promise.all(folders.map((folder) => statusOf(`${folder}/${name}`)));
  expect(await (await fetch(`${folders[2]}/plan.txt`)).text()).toBe('plan\n');
  expect(await statuses('staff/pay.txt')).toEqual([404, 404, 404]);
  // A short expiry from the start would race the downloads.
  await json('share object:/lab/team/plans --public --expires 5s');
  await eventually('the link expires', async () => String(await statuses('plan.txt')) === '404,404,404', PATIENCE_MS);
}

requireTools(['root', 'setpriv', 'rclone'])('a tenant without the operator', () => {
  it('replaces a key, restores a folder, renames a share and sends a link', { timeout: 30 * 60_000 }, async () => {
    const cluster = await startCluster({ nodes: 3, store: 'file' });
    chmodSync(cluster.directory, 0o700);
    const lab = await s3Account(cluster, 'lab');
    const gateways = await Promise.all(cluster.names.map(async (node) => (await lab.at(node)).endpoint));
    const tenant = await logIn(lab.user);
    const partner = await logIn((await s3Account(cluster, 'partner', 'n3')).user);
    await replaceKey(tenant, lab.user, gateways);
    await deleteAndRestore(tenant);
    await renameSharedFolder(tenant, partner);
    await sendLink(tenant, gateways);
  });
});
