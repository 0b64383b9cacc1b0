/** `npm run release`: builds and signs everything that is published for a version. It uploads nothing. */
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { COMPRESSIONS } from './package/tools.ts';
import { buildChart, buildImage, buildNpmArchive, buildPackages, exportCommit } from './release/artifacts.ts';
import { type Step, type Workspace, writeRelease } from './release/output.ts';
import { type Options, type Plan, planRelease } from './release/plan.ts';
import { writeSbom } from './release/sbom.ts';
import { signingSteps } from './release/signing-plan.ts';

const ROOT = resolve(import.meta.dirname, '..');

const program = new Command('npm run release --')
  .description('Builds and signs a release of the tagged commit, and prints its directory. It uploads nothing.')
  .option('--key <id>', 'the signing key in your GnuPG keyring, by fingerprint or address')
  .addOption(
    new Option('--unsigned', 'only build, for scripts/sign-release.ts').conflicts(['key', 'keep', 'earlierKey']),
  )
  .option('--image <repository>', 'where the image will be pushed; the chart then pulls it from there')
  .option('--keep <directory...>', 'other releases, whose Debian packages stay in the APT repository')
  .option('--earlier-key <fingerprint...>', 'previous signing keys, which may have signed the releases of --keep')
  .option('--output <directory>', 'a new directory (default: dist/archipelago-VERSION, or that with -unsigned)')
  .option('--base <image>', 'a local Debian image to build on (default: pulls that of debian/Dockerfile)')
  .addOption(
    new Option('--compression <type>', 'of the Debian package').choices(Object.keys(COMPRESSIONS)).default('xz'),
  )
  .addHelpText(
    'after',
    `
It needs Debian 12, Docker, Helm, and a clean checkout with the tag vVERSION.
docs/development/releasing.md has all steps.

Examples:
  npm run release -- --key FINGERPRINT
  npm run release -- --key FINGERPRINT --image registry.example.org/archipelago --keep dist/archipelago-0.7.0`,
  )
  .showHelpAfterError('See `npm run release -- --help`.')
  .parse();
const options = program.opts<Options>();
if (options.key === undefined && !options.unsigned) program.error('error: --key or --unsigned is required');

function stepsOf(plan: Plan, workspace: Workspace): Step[] {
  const build = { ...plan, ...workspace, source: join(workspace.scratch, 'source') };
  return [
    ['Exporting the commit', () => exportCommit(build)],
    ['Building the Debian packages and the wheel', () => buildPackages(build)],
    ['Packing the npm archive', () => buildNpmArchive(build)],
    ['Building the image', () => buildImage(build)],
    ['Packing the chart', () => buildChart(build)],
    ['Listing the bundled dependencies', () => writeSbom(build)],
    ...(plan.signing === null ? [] : signingSteps(build.directory, plan.signing)),
  ];
}

try {
  const plan = planRelease(ROOT, options);
  const signer = plan.signing === null ? 'unsigned' : `signed by ${plan.signing.fingerprint}`;
  process.stderr.write(`Building version ${plan.version}, ${signer}\n`);
  await writeRelease(plan.output, (workspace) => stepsOf(plan, workspace));
  process.stdout.write(`${plan.output}\n`);
} catch (error) {
  process.stderr.write(`cannot build the release: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
