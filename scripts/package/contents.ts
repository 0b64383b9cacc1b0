/** The files of the Debian package. docs/reference/hosts.md lists them for users. */
import { globSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { renderCopyright } from './copyright.ts';
import { ESBUILD_BINARY, lockedDependencies, NODE_BINARY, runtimeFiles } from './dependencies.ts';
import { archipelagoPage, vlmcPage } from './man-pages.ts';
import { run } from './tools.ts';
import type { PackageTree } from './tree.ts';

export interface Build {
  /** The checkout. */
  readonly root: string;
  readonly scratch: string;
  readonly tree: PackageTree;
  readonly version: string;
  readonly architecture: string;
  readonly date: Date;
}

const HOME = 'usr/lib/archipelago';
const DOC = 'usr/share/doc/archipelago';

const filesOf = (root: string, ...patterns: string[]) =>
  globSync(patterns, { cwd: root, exclude: ['**/__pycache__'] })
    .filter((path) => statSync(join(root, path)).isFile())
    .sort();

const cliOutput = (root: string, ...args: string[]) => run(root, process.execPath, 'bin/archipelago.js', ...args);

export async function addContents(build: Build): Promise<void> {
  const binaries = addProgram(build);
  addHostIntegration(build);
  addProxmox(build);
  await addDocumentation(build);
  addControlFiles(build, binaries);
}

/** Returns the paths of the dynamically linked files. */
function addProgram({ root, scratch, tree, version }: Build): string[] {
  const dependencies = lockedDependencies(root);
  run(root, 'sh', 'scripts/build-rados.sh');
  run(root, 'sh', 'scripts/build-read-helper.sh');
  run(root, 'sh', 'scripts/build-cipher.sh');
  run(root, 'sh', 'scripts/build-trim.sh');
  const files = [
    ...filesOf(root, 'src/**', 'udev/*'),
    'build/archipelago_rados.node',
    'build/archipelago_reads.node',
    'build/archipelago_trim.node',
    'build/archipelago_xts.node',
    ...dependencies.flatMap((each) => runtimeFiles(root, each)),
  ];
  const binaries = files.filter((file) => file === NODE_BINARY || file.endsWith('.node'));
  for (const file of files) {
    if (binaries.includes(file)) {
      const stripped = join(scratch, 'stripped');
      run(
        root,
        'strip',
        '--strip-unneeded',
        '--remove-section=.comment',
        '--remove-section=.note',
        '-o',
        stripped,
        file,
      );
      tree.copy(`${HOME}/${file}`, stripped, file === NODE_BINARY ? 0o755 : 0o644);
    } else {
      tree.copy(`${HOME}/${file}`, join(root, file), file === ESBUILD_BINARY ? 0o755 : 0o644);
    }
  }
  for (const file of filesOf(root, 'bin/*'))
    tree.copy(`${HOME}/${file}`, join(root, file), file.endsWith('.js') ? 0o644 : 0o755);
  for (const command of ['archipelago', 'vlmc']) tree.link(`usr/bin/${command}`, `../lib/archipelago/bin/${command}`);

  const { name, description, license, type } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as Record<
    string,
    string
  >;
  tree.write(
    `${HOME}/package.json`,
    `${JSON.stringify({ name, version, description, license, type, installedBy: 'deb' }, null, 2)}\n`,
  );
  tree.write(`${DOC}/copyright`, renderCopyright(root, dependencies));
  tree.makeDirectory('var/cache/archipelago');
  return binaries.map((file) => join(tree.directory, HOME, file));
}

function addHostIntegration({ root, tree }: Build): void {
  for (const file of filesOf(root, 'systemd/*')) tree.copy(`lib/systemd/system/${basename(file)}`, join(root, file));
  for (const file of filesOf(root, 'udev/*')) tree.copy(`lib/udev/rules.d/${basename(file)}`, join(root, file));
  for (const file of filesOf(root, 'kubernetes/**')) tree.copy(`usr/share/archipelago/${file}`, join(root, file));
  for (const file of ['alerts.yml', 'grafana.json'])
    tree.copy(`usr/share/archipelago/${file}`, join(root, 'docs', file));
  tree.write('usr/share/bash-completion/completions/archipelago', cliOutput(root, 'completion', 'bash'));
  tree.write('usr/share/fish/vendor_completions.d/archipelago.fish', cliOutput(root, 'completion', 'fish'));
  // zsh runs an autoloaded file as the first completion, so the file must also call the function that it defines.
  tree.write(
    'usr/share/zsh/vendor-completions/_archipelago',
    `${cliOutput(root, 'completion', 'zsh')}_archipelago "$@"\n`,
  );
}

/** The maintainer scripts link the plugin into Proxmox VE, and the unit has a condition. Other hosts use neither. */
export function addProxmox({ root, tree }: Pick<Build, 'root' | 'tree'>): void {
  for (const file of filesOf(root, 'proxmox/PVE/**')) tree.copy(`usr/share/archipelago/${file}`, join(root, file));
  tree.copy(`${HOME}/proxmox/wait-for-nodes`, join(root, 'debian/proxmox/wait-for-nodes'), 0o755);
  const unit = 'archipelago-proxmox.service';
  tree.copy(`lib/systemd/system/${unit}`, join(root, 'debian/proxmox', unit));
  tree.link(`lib/systemd/system/archipelago-host.service.wants/${unit}`, `../${unit}`);
}

async function addDocumentation({ root, tree, version, date }: Build): Promise<void> {
  for (const file of filesOf(root, 'README.md', 'docs/**')) tree.copy(`${DOC}/${file}`, join(root, file));
  tree.copy(`${DOC}/NEWS.gz`, join(root, 'CHANGELOG.md'));
  const maintainer = /^Maintainer: (.*)$/m.exec(readFileSync(join(root, 'debian/control'), 'utf8'))?.[1];
  const signature = ` -- ${maintainer}  ${date.toUTCString().replace('GMT', '+0000')}`;
  tree.write(
    `${DOC}/changelog.gz`,
    `archipelago (${version}) unstable; ` +
      `urgency=medium\n\n  * NEWS.gz lists the changes of each version.\n\n${signature}\n`,
  );
  tree.write('usr/share/man/man1/archipelago.1.gz', await archipelagoPage(version, date));
  tree.write('usr/share/man/man1/vlmc.1.gz', vlmcPage(version, date, cliOutput(root, '_vlmc', '--help')));
  tree.copy('usr/share/lintian/overrides/archipelago', join(root, 'debian/lintian-overrides'));
}

function addControlFiles({ root, scratch, tree, version, architecture }: Build, binaries: readonly string[]): void {
  const values: Readonly<Record<string, string>> = {
    VERSION: version,
    ARCHITECTURE: architecture,
    SIZE: String(tree.installedKibibytes),
    LIBRARIES: libraryDependencies(scratch, binaries),
  };
  const control = readFileSync(join(root, 'debian/control'), 'utf8').replaceAll(
    /@([A-Z]+)@/g,
    (_, name: string) => values[name]!,
  );
  tree.write('DEBIAN/control', control);
  tree.write('DEBIAN/md5sums', tree.md5sums);
  addMaintainerScripts({ root, tree });
}

export function addMaintainerScripts({ root, tree }: Pick<Build, 'root' | 'tree'>): void {
  tree.copy('DEBIAN/triggers', join(root, 'debian/triggers'));
  const functions = ['functions.sh', 'proxmox/functions.sh']
    .map((file) => readFileSync(join(root, 'debian', file), 'utf8'))
    .join('\n');
  for (const name of ['preinst', 'postinst', 'prerm', 'postrm']) {
    const script = readFileSync(join(root, 'debian', name), 'utf8').replace('#FUNCTIONS#\n', () => functions);
    tree.write(`DEBIAN/${name}`, script, 0o755);
  }
}

function libraryDependencies(scratch: string, binaries: readonly string[]): string {
  // dpkg-shlibdeps only runs in a source package.
  mkdirSync(join(scratch, 'debian'));
  writeFileSync(join(scratch, 'debian/control'), '');
  return run(scratch, 'dpkg-shlibdeps', '-O', ...binaries)
    .trim()
    .replace('shlibs:Depends=', '');
}
