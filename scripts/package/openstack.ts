/** The drivers in openstack/, as a wheel and as a Debian package with the same files. */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from './tools.ts';
import { PackageTree } from './tree.ts';
import { buildWheel } from './wheel.ts';

const DEBIAN_NAME = 'python3-archipelago-openstack';
const ENTRY_POINTS = '[glance_store.drivers]\narchipelago = archipelago_openstack.glance.store:Store\n';
const COPYRIGHT = `Copyright (C) The Archipelago maintainers.
Licensed under the Apache License, Version 2.0. On Debian systems its text is in
/usr/share/common-licenses/Apache-2.0.
`;

export interface DriverBuild {
  /** The checkout. */
  readonly root: string;
  readonly scratch: string;
  readonly output: string;
  readonly version: string;
  readonly date: Date;
}

/** Returns the paths of the wheel and of the Debian package. */
export function buildDriverPackages(build: DriverBuild): [wheel: string, debian: string] {
  const version = pythonVersionOf(build.version);
  const name = `archipelago_openstack-${version}`;
  const files = collectFiles(build.root, `${name}.dist-info`, version);
  const wheel = join(build.output, `${name}-py3-none-any.whl`);
  const license = [`${name}.dist-info/LICENSE`, readFileSync(join(build.root, 'LICENSE'))] as const;
  writeFileSync(wheel, buildWheel(new Map([...files, license]), `${name}.dist-info`));
  return [wheel, buildDebianPackage(build, files)];
}

/** Python writes 1.2.3~rc1 as 1.2.3rc1. Any other suffix becomes a local version. */
function pythonVersionOf(version: string): string {
  const [, release, candidate = '', rest] = /^([\d.]+)(?:~((?:a|b|rc)\d+)(?=$|\+))?(.*)$/.exec(version)!;
  const local = rest!.toLowerCase().match(/[a-z\d]+/g);
  return `${release}${candidate}${local === null ? '' : `+${local.join('.')}`}`;
}

/** Paths are relative to Python's directory of packages. */
function collectFiles(root: string, metadataDirectory: string, version: string): Map<string, Buffer> {
  const read = (path: string) => readFileSync(join(root, 'openstack', path));
  const sources = globSync('archipelago_openstack/**/{*.py,py.typed}', { cwd: join(root, 'openstack') }).sort();
  return new Map([
    ...sources.map((path) => [path, read(path)] as const),
    ['cinder/backup/drivers/archipelago.py', read('cinder_backup_archipelago.py')],
    ['nova/virt/archipelago.py', read('nova_virt_archipelago.py')],
    [`${metadataDirectory}/METADATA`, Buffer.from(read('METADATA').toString().replace('@VERSION@', version))],
    [`${metadataDirectory}/entry_points.txt`, Buffer.from(ENTRY_POINTS)],
  ]);
}

function buildDebianPackage(build: DriverBuild, files: ReadonlyMap<string, Buffer>): string {
  const { root, scratch, output, version, date } = build;
  const tree = new PackageTree(join(scratch, DEBIAN_NAME));
  for (const [path, content] of files) tree.write(`usr/lib/python3/dist-packages/${path}`, content);
  const control = readFileSync(join(root, 'debian/openstack/control'), 'utf8');
  const signature = ` -- ${/^Maintainer: (.*)$/m.exec(control)?.[1]}  ${date.toUTCString().replace('GMT', '+0000')}`;
  const changes = '  * The package archipelago lists the changes of each version.';
  tree.write(`usr/share/doc/${DEBIAN_NAME}/copyright`, COPYRIGHT);
  tree.write(
    `usr/share/doc/${DEBIAN_NAME}/changelog.gz`,
    `${DEBIAN_NAME} (${version}) unstable; urgency=medium\n\n${changes}\n\n${signature}\n`,
  );
  tree.write('DEBIAN/control', control.replace('@VERSION@', version).replace('@SIZE@', `${tree.installedKibibytes}`));
  tree.write('DEBIAN/md5sums', tree.md5sums);
  for (const script of ['postinst', 'prerm'])
    tree.copy(`DEBIAN/${script}`, join(root, 'debian/openstack', script), 0o755);
  const file = join(output, `${DEBIAN_NAME}_${version}_all.deb`);
  run(scratch, 'dpkg-deb', '--root-owner-group', '-Zgzip', '--build', tree.directory, file);
  return file;
}
