/** Checks the checkout, the machine and the options before any long work, and reports all problems at once. */
import { spawnSync } from 'node:child_process';
import { lstatSync, readFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { parse as parseYaml } from 'yaml';
import { lockedDependencies } from '../package/dependencies.ts';
import { BUILD_TOOLS, requireTools, run } from '../package/tools.ts';
import { verifiedPackages } from './checksums.ts';
import { findSigningKey } from './signing.ts';

export interface Options {
  readonly key: string;
  readonly image?: string;
  readonly keep?: readonly string[];
  readonly earlierKey?: readonly string[];
  readonly output?: string;
  readonly base?: string;
  readonly compression: string;
}

export interface Plan {
  /** The checkout. */
  readonly root: string;
  readonly options: Options;
  readonly version: string;
  readonly commit: string;
  readonly fingerprint: string;
  /** With its tag, which the chart derives from its `appVersion`. */
  readonly imageName: string;
  /** The paths of the Debian packages of other releases. */
  readonly keptPackages: readonly string[];
  readonly output: string;
}

export interface Build extends Plan {
  readonly scratch: string;
  /** A copy of the commit, without the files that git ignores. */
  readonly source: string;
  /** The unfinished release. */
  readonly directory: string;
}

const TOOLS = {
  ...BUILD_TOOLS,
  'apt-ftparchive': 'apt-utils',
  docker: 'docker.io',
  git: 'git',
  gpg: 'gnupg',
  helm: null,
  npm: null,
};

/** A package runs only on the Debian release of its build, and on later ones. */
const OLDEST_DEBIAN = '12';
const IMAGE_REPOSITORY = /^([a-z\d.-]+(:\d+)?\/)?[a-z\d]+(([./]|__?|-+)[a-z\d]+)*$/;

export function planRelease(root: string, options: Options): Plan {
  requireTools(TOOLS);
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
  const output = resolve(options.output ?? join(root, 'dist', `archipelago-${version}`));
  const imageName = `${options.image ?? 'archipelago'}:${version}`;
  const problems: string[] = [];
  const attempt = <Result>(check: () => Result): Result | undefined => {
    try {
      return check();
    } catch (error) {
      problems.push((error as Error).message);
      return undefined;
    }
  };

  problems.push(...problemsOfCommit(root, version), ...problemsOfVersion(root, version), ...problemsOfHost());
  problems.push(...problemsOfImage(options, imageName));
  if (lstatSync(output, { throwIfNoEntry: false })) problems.push(`${output} exists: remove it, or use --output`);
  attempt(() => lockedDependencies(root));
  const fingerprint = attempt(() => findSigningKey(options.key));
  const earlierKeys = (options.earlierKey ?? []).map((each) => each.replaceAll(' ', '').toUpperCase());
  const trusted = [...(fingerprint ? [fingerprint] : []), ...earlierKeys];
  const keptPackages = (options.keep ?? []).flatMap((each) => attempt(() => verifiedPackages(each, trusted)) ?? []);
  const names = keptPackages.map((path) => basename(path));
  for (const [index, name] of names.entries()) {
    if (name.includes(`_${version}_`)) problems.push(`--keep has ${name}: a published version must not change`);
    else if (names.indexOf(name) < index) problems.push(`--keep has ${name} twice`);
  }
  if (fingerprint === undefined || problems.length > 0)
    throw new Error(problems.length === 1 ? problems[0] : [`${problems.length} problems`, ...problems].join('\n- '));
  const commit = run(root, 'git', 'rev-parse', 'HEAD').trim();
  return { root, options, version, commit, fingerprint, imageName, keptPackages, output };
}

function* problemsOfCommit(root: string, version: string): Generator<string> {
  const lines = (...args: string[]) => run(root, 'git', ...args).match(/.+/g) ?? [];
  const changed = lines('status', '--porcelain', '--untracked-files=normal').map((line) => line.slice(3));
  if (changed.length > 0)
    yield `the checkout has uncommitted changes (${changed[0]}${changed.length > 1 ? ', ...' : ''}): commit or remove them`;
  const tags = lines('tag', '--points-at', 'HEAD', '--list', 'v[0-9]*');
  if (tags.length === 0) yield `the commit has no tag v${version}: run \`git tag v${version}\`, or check that tag out`;
  for (const tag of tags)
    if (tag !== `v${version}`) yield `the commit has the tag ${tag}, but package.json has version ${version}`;
}

function* problemsOfVersion(root: string, version: string): Generator<string> {
  // npm, Debian and Python each write suffixes differently.
  if (!/^\d+\.\d+\.\d+$/.test(version)) yield `package.json has version ${version}: a release needs the form 1.2.3`;
  const read = (path: string) => readFileSync(join(root, path), 'utf8');
  const chart = parseYaml(read('charts/archipelago/Chart.yaml')) as Record<string, unknown>;
  const copies = {
    'package-lock.json has version': (JSON.parse(read('package-lock.json')) as { version: string }).version,
    'Chart.yaml has version': chart['version'],
    'Chart.yaml has appVersion': chart['appVersion'],
  };
  for (const [place, copy] of Object.entries(copies))
    if (copy !== version) yield `${place} ${copy}, but package.json has ${version}`;
  // An empty section for unreleased changes may stay.
  const heading = /^## (?!Unreleased\s+## ).*/m.exec(read('CHANGELOG.md'))?.[0] ?? '';
  const expected = `## [${version}] - YYYY-MM-DD`;
  if (heading.replace(/\d{4}-\d\d-\d\d$/, 'YYYY-MM-DD') !== expected)
    yield `the latest changes in CHANGELOG.md are under '${heading}': put them under '${expected}'`;
}

function* problemsOfHost(): Generator<string> {
  const { ID, VERSION_ID, PRETTY_NAME } = parseEnv(readFileSync('/etc/os-release', 'utf8'));
  if (ID !== 'debian' || VERSION_ID !== OLDEST_DEBIAN)
    yield `this is ${PRETTY_NAME}: build on Debian ${OLDEST_DEBIAN}, so that the packages install there too`;
  if (spawnSync('g++', ['-M', '-x', 'c++', '-'], { input: '#include <rados/librados.h>\n' }).status !== 0)
    yield 'the headers of librados are missing. Run: apt-get install libradospp-dev';
}

function* problemsOfImage({ image, base }: Options, imageName: string): Generator<string> {
  if (image !== undefined && !IMAGE_REPOSITORY.test(image))
    yield `invalid --image '${image}': give a repository in lower case, without a tag`;
  const daemon = spawnSync('docker', ['version'], { encoding: 'utf8' });
  if (daemon.status !== 0) {
    yield `Docker's daemon does not respond: ${daemon.stderr.trim()}`;
    return;
  }
  const exists = (name: string) => spawnSync('docker', ['image', 'inspect', name]).status === 0;
  if (exists(imageName)) yield `the build would replace Docker's image ${imageName}: rename or remove that image`;
  if (base !== undefined && !exists(base)) yield `Docker has no image ${base}: pull it, or omit --base`;
}
