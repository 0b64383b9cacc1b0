import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { installation } from '../../../src/base/index.ts';
import { checkModules, checkTools } from '../../../src/setup/doctor/host-checks.ts';
import { remediesFor } from '../../../src/setup/doctor/remedies.ts';
import { checkUnits } from '../../../src/setup/doctor/unit-checks.ts';

const { directory } = installation();
const SHIPPED = join(directory, 'systemd');

function tree(files: Record<string, string>): string {
  const root = mkdtempSync(join(tmpdir(), 'doctor-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode: 0o755 });
  }
  return root;
}

it('names a missing tool and its package in a note', () => {
  const qemu = (files: Record<string, string>) =>
    checkTools(tree(files)).filter(({ remedy }) => remedy.includes('apt-get install qemu-utils'));
  expect(qemu({ 'qemu-img': '' })).toMatchObject([
    { severity: 'note', finding: expect.stringContaining('no qemu-nbd in PATH') },
  ]);
  expect(qemu({ 'qemu-img': '', 'qemu-nbd': '' })).toEqual([]);
});

it.each([
  ['6.1.0-9', { 'sys/module/nbd/x': '' }, []],
  ['6.1.0-9', { 'lib/modules/6.1.0-9/modules.dep': 'kernel/drivers/block/nbd.ko.xz:\n' }, []],
  ['6.1.0-9', { 'dev/fuse': '', 'dev/loop-control': '' }, ['The kernel module nbd is missing.']],
  [
    '5.10.0',
    { 'sys/module/nbd/x': '', 'dev/fuse': '' },
    ['The kernel module nbd of Linux 5.10.0 is too old, and the driver `fuse` lacks the module loop.'],
  ],
])('checks the modules of Linux %s with %j', (release, files, expected) => {
  expect(
    checkModules(tree({ 'proc/sys/kernel/osrelease': `${release}\n`, ...files })).map(({ finding }) => finding),
  ).toEqual(expected);
});

describe('copies of units', () => {
  function copies(edit: (text: string) => string): string {
    const root = tree({});
    cpSync(SHIPPED, root, { recursive: true });
    const unit = join(root, 'archipelago@.service');
    writeFileSync(unit, edit(readFileSync(unit, 'utf8')));
    return root;
  }
  const withoutNotify = (text: string) => text.replace('Type=notify\n', '');

  it('are fine if there are none, or if only comments differ', () => {
    for (const root of [tree({}), copies((text) => `# Ours\n${text}`)])
      expect(checkUnits({ kind: 'npm', directory }, root)).toEqual([]);
  });

  it('get a note for a changed value', () => {
    const root = copies((text) => text.replace('RestartSec=2', 'RestartSec=9'));
    expect(checkUnits({ kind: 'npm', directory }, root)).toMatchObject([
      { severity: 'note', finding: expect.stringContaining('in RestartSec.') },
    ]);
  });

  it('get a warning for a missing setting or unit, and must be copied again after an npm install', () => {
    const root = copies(withoutNotify);
    rmSync(join(root, 'archipelago-host.service'));
    expect(checkUnits({ kind: 'npm', directory }, root)).toMatchObject([
      {
        severity: 'warning',
        finding: expect.stringContaining('lacks Type.'),
        remedy: expect.stringContaining(`cp ${SHIPPED}/archipelago@.service`),
      },
      { severity: 'warning', finding: 'The unit archipelago-host.service is not installed.' },
    ]);
  });

  it("must be removed if they override the package's units", () => {
    const root = copies(withoutNotify);
    rmSync(join(root, 'archipelago-host.service'));
    expect(checkUnits({ kind: 'deb', directory }, root, SHIPPED)).toMatchObject([
      { remedy: expect.stringContaining(`rm ${root}/archipelago@.service`) },
    ]);
  });
});

it('suggests the start command that matches how the node is run', () => {
  const fromUp = tree({ 'archipelago.json': '' });
  expect(remediesFor('deb', '/srv/archipelago-data/n1/node.toml', ['n1']).start('n2')).toBe(
    '`systemctl start archipelago@n2`',
  );
  expect(remediesFor('checkout', `${fromUp}/n1/node.toml`, ['n1']).start('n1')).toBe(
    `\`npx archipelago up --detach --data ${fromUp}\``,
  );
  expect(remediesFor('npm', '/opt/a/n1/node.toml', []).start('n1')).toBe(
    '`archipelago node start --config /opt/a/n1/node.toml`',
  );
});
