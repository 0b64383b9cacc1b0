/** The checks of OpenStack's settings, on files in a temporary directory and a mock of the admin API. */
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { formatSettings } from '../../../src/integrations/openstack/ini.ts';
import { CONFIG_FILES, SERVICES, type Service, settingsOf } from '../../../src/integrations/openstack/settings.ts';
import { checkOpenStack } from '../../../src/setup/doctor/openstack-checks.ts';
import { WINDOWS_ENCODINGS } from '../../support/windows-text.ts';

vi.mock('node:fs', { spy: true });

let etc: string;
let url: string;
/** The response to all requests of the check. */
let view: object;

function write(name: string, text: string): void {
  mkdirSync(dirname(join(etc, name)), { recursive: true });
  writeFileSync(join(etc, name), text, { mode: 0o600 });
}

beforeEach(async () => {
  etc = mkdtempSync(join(tmpdir(), 'etc-'));
  view = { role: 'operator', buckets: ['/glance/images'], level: 7, urls: { gateway: 'http://127.0.0.1:1' } };
  const api = createServer(({ headers }, response) => {
    const isKnown = headers.authorization === 'Bearer token';
    response.writeHead(isKnown ? 200 : 403, { 'content-type': 'application/json' });
    response.end(
      JSON.stringify(isKnown ? view : { error: { code: 'forbidden', message: 'unknown token', hint: null } }),
    );
  }).listen(0, '127.0.0.1');
  const nbd = createServer().listen(join(etc, 'nbd.sock'));
  await Promise.all([once(api, 'listening'), once(nbd, 'listening')]);
  url = `http://127.0.0.1:${(api.address() as AddressInfo).port}`;
  return () => {
    for (const server of [api, nbd]) server.close();
    rmSync(etc, { recursive: true });
  };
});

function applySettings(): void {
  const deployment = { api: [url], gateways: [url], account: 'glance', user: 'admin', bucket: 'images' };
  for (const service of SERVICES)
    write(CONFIG_FILES[service][0], formatSettings(settingsOf(service, deployment)).replaceAll('/etc/', `${etc}/`));
  write('cinder/archipelago.token', 'token\n');
  write('glance/archipelago.key', 'key\n');
}

const override = (service: Service, text: string) => () => write(`${CONFIG_FILES[service][0]}.d/local.conf`, text);
const respond = (fields: object) => () => Object.assign(view, fields);
async function check(): Promise<string[]> {
  const findings = await checkOpenStack(systemClock, {
    etc,
    nbdSocket: join(etc, 'nbd.sock'),
    users: { cinder: [], qemu: [] },
  });
  return findings.map(({ severity, finding }) => `${severity}: ${finding}`);
}

it('finds nothing without OpenStack, with other drivers, or with the printed settings', async () => {
  expect(await check()).toEqual([]);
  write('glance/glance-api.conf', '[DEFAULT]\nshow_image_direct_url = true\nenabled_backends = ceph:rbd');
  write('cinder/cinder.conf', '[DEFAULT]\nbackup_driver = cinder.backup.drivers.ceph.CephBackupDriver');
  write('nova/nova.conf', '[DEFAULT]\ncompute_driver = libvirt.LibvirtDriver');
  expect(await check()).toEqual([]);
  applySettings();
  expect(await check()).toEqual([]);
});

it.each(WINDOWS_ENCODINGS)('reads a file with %s like any other', async (_, encode) => {
  applySettings();
  const text = '[DEFAULT]\nshow_image_direct_url = true\n';
  override('glance', text)();
  const findings = await check();
  writeFileSync(join(etc, `${CONFIG_FILES.glance[0]}.d/local.conf`), encode(text));
  expect(findings).not.toEqual([]);
  expect(await check()).toEqual(findings);
});

it("warns if Glance's former store has images and is no longer enabled", async () => {
  applySettings();
  mkdirSync(join(etc, 'images'));
  const former = `[glance_store]\nfilesystem_store_datadir = ${etc}/images\n`;
  override('glance', former)();
  expect(await check()).toEqual([]);
  write('images/one', '');
  expect(await check()).toEqual(["warning: Glance's former file store is not in enabled_backends."]);
  override(
    'glance',
    `${former}stores = file,http,rbd\n[DEFAULT]\nenabled_backends = archipelago:archipelago,old:file`,
  )();
  expect(await check()).toEqual(["warning: Glance's former rbd store is not in enabled_backends."]);
});

it('suggests no token that may publish for the printed settings, which do not need it', async () => {
  applySettings();
  respond({ buckets: [] })();
  const host = { etc, nbdSocket: join(etc, 'nbd.sock'), users: { cinder: [], qemu: [] } };
  const [finding] = await checkOpenStack(systemClock, host);
  for (const text of [finding!.remedy, readFileSync(join(etc, CONFIG_FILES.cinder[0]), 'utf8')])
    expect(text).toMatch(/token create .* --bucket .glance.images(?! --publish)/);
});

it('notes a directory that this user cannot enter, and checks the other services', async () => {
  applySettings();
  override('glance', '[archipelago]\narchipelago_store_url =')();
  // Permissions do not stop root.
  const { statSync: real } = await vi.importActual<typeof import('node:fs')>('node:fs');
  const denied = Object.assign(new Error('EACCES: permission denied'), { code: 'EACCES' });
  vi.mocked(statSync).mockImplementation((path, options) => {
    if (String(path).startsWith(join(etc, 'cinder/'))) throw denied;
    return real(path, options);
  });
  onTestFinished(() => void vi.mocked(statSync).mockReset());
  expect(await check()).toEqual([
    expect.stringMatching(/^note: .*cinder were not checked/),
    expect.stringMatching(/^error: .* lacks archipelago_store_url/),
  ]);
});

it.each<[RegExp, () => unknown]>([
  [/^warning: .* not in enabled_backends/, override('cinder', '[DEFAULT]\nenabled_backends = lvm')],
  [/^error: .* lacks archipelago_api/, override('cinder', '[archipelago]\narchipelago_api =')],
  [/^note: .* lacks archipelago_image_bucket/, override('cinder', '[archipelago]\narchipelago_image_bucket =')],
  [
    /^warning: .* backup_driver/,
    override('cinder', '[DEFAULT]\nbackup_driver = cinder.backup.drivers.s3.S3BackupDriver'),
  ],
  [/^error: .* no NBD socket/, () => override('cinder', `[backend_defaults]\narchipelago_nbd_socket = ${etc}/none`)()],
  [/^error: .*archipelago.token .* is missing/, () => rmSync(join(etc, 'cinder/archipelago.token'))],
  [/^error: .* cannot use http/, () => write('cinder/archipelago.token', 'revoked')],
  [/^error: .* has the role reader/, respond({ role: 'reader' })],
  [/^error: .* no right to the bucket .glance.images/, respond({ buckets: [] })],
  [/^warning: .* lacks --publish/, override('cinder', '[archipelago]\narchipelago_image_locations = true')],
  [/^error: .* has no object gateway/, respond({ urls: { gateway: null } })],
  [/^warning: .* show_multiple_locations/, override('glance', '[DEFAULT]\nshow_multiple_locations = True')],
  [/^error: .* needs feature level 8/, override('cinder', '[DEFAULT]\ncluster = controllers')],
  [
    /^error: .* overrides compute_driver/,
    () => write('nova/nova-compute.conf', '[DEFAULT]\ncompute_driver=libvirt.LibvirtDriver'),
  ],
  [/^error: .* lacks archipelago_store_url/, override('glance', '[archipelago]\narchipelago_store_url =')],
  [/^warning: .*archipelago.key has the mode 0644/, () => chmodSync(join(etc, 'glance/archipelago.key'), 0o644)],
  [/^warning: .* show_image_direct_url/, override('glance', '[DEFAULT]\nshow_image_direct_url = True')],
  [
    /^error: .* show_image_direct_url/,
    override('glance', '[DEFAULT]\nshow_image_direct_url = on\nenabled_backends = old:s3'),
  ],
])('reports %s', async (finding, change) => {
  applySettings();
  change();
  expect(await check()).toEqual([expect.stringMatching(finding)]);
});
