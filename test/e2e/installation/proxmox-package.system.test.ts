/**
 * The maintainer scripts that link the Proxmox VE plugin and set LVM's filter, under the real dpkg in an empty root
 * directory. The package lacks the program, and a small package stands in for Proxmox.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, readlinkSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { addMaintainerScripts, addProxmox } from '../../../scripts/package/contents.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { ADMIN_PATH, temporaryDirectory } from '../support/clients.ts';
import { buildSmallPackage } from '../support/debian-package.ts';
import { run, runToEnd } from '../support/processes.ts';

const LIBRARY = 'usr/share/perl5/PVE';
const PLUGINS = `${LIBRARY}/Storage/Custom`;
const LVM_CONFIG = 'etc/lvm/lvm.conf';
const PROXMOX_RULES = '"r|/dev/zd.*|","r|/dev/rbd.*|"';
const NAMES = ['Archipelago', 'ArchipelagoPlugin.pm'];

/** Each reload records the plugins that it finds. */
const PROXMOX_POSTINST = `#!/bin/sh
if [ "$1" = triggered ]; then echo $(ls "$DPKG_ROOT/${PLUGINS}" 2>/dev/null) >>"$DPKG_ROOT/reloads"; fi
`;

requireTools(['root', 'dpkg-deb', 'lvmconfig'])('the Proxmox VE plugin in the Debian package', () => {
  let root: string;

  function write(path: string, text: string): void {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }

  async function dpkg(...args: string[]): Promise<string> {
    const options = [`--root=${root}`, `--log=${root}/dpkg.log`, '--force-script-chrootless'];
    const { status, stderr } = await runToEnd('dpkg', [...options, ...args], { environment: ADMIN_PATH });
    expect(status, stderr).toBe(0);
    return stderr;
  }

  const ours = (version = '1.0.0') =>
    buildSmallPackage(temporaryDirectory(), 'archipelago', version, (tree) => {
      addProxmox({ root: ROOT, tree });
      addMaintainerScripts({ root: ROOT, tree });
    });
  const proxmox = () =>
    buildSmallPackage(temporaryDirectory(), 'proxmox', '9', (tree) => {
      for (const file of ['Storage.pm', 'Storage/Plugin.pm']) tree.write(`${LIBRARY}/${file}`, '1;\n');
      tree.write('DEBIAN/triggers', 'interest-noawait pve-api-updates\n');
      tree.write('DEBIAN/postinst', PROXMOX_POSTINST, 0o755);
    });
  const exists = (path: string) => existsSync(join(root, path));
  const reloads = () => readFileSync(join(root, 'reloads'), 'utf8').split('\n').slice(0, -1);

  const lvmConfig = () => readFileSync(join(root, LVM_CONFIG), 'utf8');
  const lvmFilter = () =>
    run('lvmconfig', ['devices/global_filter'], { environment: { ...ADMIN_PATH, LVM_SYSTEM_DIR: `${root}/etc/lvm` } });
  const filterOf = (rules: string) => `devices {\n\t# global_filter = [ "a|.*|" ]\n\tglobal_filter = [${rules}]\n}\n`;

  function expectLinks(): void {
    expect(readdirSync(join(root, PLUGINS))).toEqual(NAMES);
    for (const name of NAMES) expect(exists(readlinkSync(join(root, PLUGINS, name))), name).toBe(true);
  }

  beforeEach(() => {
    root = temporaryDirectory();
    write('var/lib/dpkg/status', '');
    for (const file of ['passwd', 'group']) write(`etc/${file}`, 'archipelago:x:900:\n');
  });

  it('is linked before Proxmox reloads, stays through an upgrade, and leaves with the package', async () => {
    await dpkg('--install', await proxmox());
    await dpkg('--install', await ours());
    expectLinks();
    await dpkg('--unpack', await ours('1.1.0'));
    expectLinks();
    await dpkg('--configure', '--pending');
    write('etc/pve/storage.cfg', 'archipelago: tank\n');
    expect(await dpkg('--remove', 'archipelago')).toContain('deletes their entries');
    expect(readdirSync(join(root, LIBRARY, 'Storage'))).toEqual(['Plugin.pm']);
    expect(reloads()).toEqual([NAMES.join(' '), NAMES.join(' '), '']);
  });

  it('follows a Proxmox that is installed later, and removed again', async () => {
    expect(await dpkg('--install', await ours())).toBe('');
    expect(exists('usr/share/perl5')).toBe(false);
    await dpkg('--install', await proxmox());
    expectLinks();
    expect(reloads()).toEqual([NAMES.join(' ')]);
    await dpkg('--purge', 'proxmox');
    expect(exists(LIBRARY)).toBe(false);
  });

  it('leaves no broken link after a downgrade to a version without it', async () => {
    await dpkg('--install', await proxmox(), await ours());
    expectLinks();
    await dpkg('--install', await buildSmallPackage(temporaryDirectory(), 'archipelago', '0.6.0', () => undefined));
    expect(exists(PLUGINS)).toBe(false);
  });

  it.each(['ArchipelagoPlugin.pm', 'Archipelago/Client.pm'])(
    'neither replaces nor removes a foreign %s',
    async (file) => {
      const name = file.split('/')[0];
      await dpkg('--install', await proxmox());
      write(`${PLUGINS}/${file}`, 'foreign');
      expect(await dpkg('--install', await ours())).toContain(`/${PLUGINS}/${name} overrides`);
      expect(readdirSync(join(root, PLUGINS))).toEqual([name]);
      await dpkg('--purge', 'archipelago');
      expect(readFileSync(join(root, PLUGINS, file), 'utf8')).toBe('foreign');
    },
  );

  it.each([
    ["Proxmox's filter", filterOf(PROXMOX_RULES), PROXMOX_RULES],
    ['a filter of several lines', filterOf('\n"a|.*|", # all\n"r|x|"\n').replaceAll('\n', '\r\n'), '"a|.*|","r|x|"'],
  ])('adds one rule to %s, and takes it back', async (_, config, rules) => {
    write(LVM_CONFIG, config);
    await dpkg('--install', await ours());
    expect(lvmConfig()).toBe(config);
    await dpkg('--install', await proxmox());
    await dpkg('--install', await ours('1.1.0'));
    expect((await lvmFilter()).trim()).toBe(`global_filter=["r|^/dev/nbd|",${rules}]`);
    await dpkg('--remove', 'archipelago');
    expect([lvmConfig(), readdirSync(join(root, 'etc/lvm'))]).toEqual([config, ['lvm.conf']]);
  });

  it('does not add a rule again that an operator has removed', async () => {
    write(LVM_CONFIG, filterOf(PROXMOX_RULES));
    await dpkg('--install', await proxmox(), await ours());
    write(LVM_CONFIG, lvmConfig().replace('"r|^/dev/nbd|"', '"r|/dev/sdz|"'));
    await dpkg('--install', await ours('1.1.0'));
    await dpkg('--remove', 'archipelago');
    expect(lvmConfig()).toBe(filterOf(`"r|/dev/sdz|",${PROXMOX_RULES}`));
  });

  it.each<[string, string, Record<string, string>, RegExp]>([
    ['has a rule for nbd', filterOf('"a|/dev/nbd3|"'), {}, /^$/],
    ['is left to Proxmox', 'devices {\n}\n', {}, /^$/],
    ['is no list', 'devices {\nglobal_filter="r|/dev/zd.*|"\n}\n', {}, /cannot change/],
    [
      'another file overrides',
      filterOf(PROXMOX_RULES),
      { 'etc/lvm/lvmlocal.conf': filterOf('"r|x|"') },
      /cannot change/,
    ],
    ['is needed', filterOf(PROXMOX_RULES), { 'sys/class/block/nbd0p1/holders/dm-0': '' }, /part of another device/],
  ])('keeps an LVM filter that %s', async (_, config, files, warning) => {
    for (const [path, text] of Object.entries({ ...files, [LVM_CONFIG]: config })) write(path, text);
    await dpkg('--install', await proxmox());
    expect(await dpkg('--install', await ours())).toMatch(warning);
    expect(lvmConfig()).toBe(config);
    await dpkg('--purge', 'archipelago');
    expect(lvmConfig()).toBe(config);
  });

  it("repairs a missing link, and keeps another vendor's plugin", async () => {
    write(`${PLUGINS}/OtherPlugin.pm`, '');
    await dpkg('--install', await proxmox(), await ours());
    rmSync(join(root, PLUGINS, 'ArchipelagoPlugin.pm'));
    await dpkg('--install', await ours());
    expect(readdirSync(join(root, PLUGINS))).toEqual([...NAMES, 'OtherPlugin.pm']);
    await dpkg('--purge', 'archipelago');
    expect(readdirSync(join(root, PLUGINS))).toEqual(['OtherPlugin.pm']);
  });
});
