/** Checks the checkout, the machine and the options before any long work, and reports all problems at once. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseEnv } from 'node:util';
import { parse as parseYaml } from 'yaml';
import { lockedDependencies } from '../package/dependencies.ts';
import { BUILD_TOOLS, requireTools, run } from '../package/tools.ts';
import type { Workspace } from './output.ts';
import { Problems } from './problems.ts';
import { planSigning, SIGNING_TOOLS, type SigningPlan } from './signing-plan.ts';

export interface Options {
  /** Absent with `unsigned`. */
  readonly key?: string;
  readonly unsigned?: boolean;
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
  /** Null for an unsigned release. */
  readonly signing: SigningPlan | null;
  /** With its tag, which the chart derives from its `appVersion`. */
  readonly imageName: string;
  readonly output: string;
}

export interface Build extends Plan, Workspace {
  /** A copy of the commit, without the files that git ignores. */
  readonly source: string;
}

const TOOLS = { ...BUILD_TOOLS, docker: 'docker.io', git: 'git', helm: null, npm: null };

/** A package runs only on the Debian release of its build, and on later ones. */
const OLDEST_DEBIAN = '12';
const IMAGE_REPOSITORY = /^([a-z\d.-]+(:\d+)?\/)?[a-z\d]+(([./]|__?|-+)[a-z\d]+)*$/;

export function planRelease(root: string, options: Options): Plan {
  const { key } = options;
  requireTools({ ...TOOLS, ...(key !== undefined && SIGNING_TOOLS) });
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
  const name = `archipelago-${version}${key === undefined ? '-unsigned' : ''}`;
  const output = resolve(options.output ?? join(root, 'dist', name));
  const imageName = `${options.image ?? 'archipelago'}:${version}`;
  const problems = new Problems();
  problems.add(...problemsOfCommit(root, version), ...problemsOfVersion(root, version), ...problemsOfHost());
  problems.add(...problemsOfImage(options, imageName));
  problems.requireNewOutput(output);
  problems.attempt(() => lockedDependencies(root));
  const signing = key === undefined ? null : planSigning({ ...options, key }, version, problems);
  problems.throwIfAny();
  const commit = run(root, 'git', 'rev-parse', 'HEAD').trim();
  return { root, options, version, commit, signing, imageName, output };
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
