/**
 * Signs the result of `npm run release -- --unsigned`. It imports no dependency and runs none of those files, so the
 * machine with the signing key needs no `npm ci`. test/workflows.test.ts checks that.
 */
import { chmodSync, copyFileSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { requireTools } from './package/tools.ts';
import { writeRelease } from './release/output.ts';
import { Problems } from './release/problems.ts';
import { planSigning, SIGNING_TOOLS, signingSteps } from './release/signing-plan.ts';

const ROOT = resolve(import.meta.dirname, '..');

const USAGE = `Usage: node scripts/sign-release.ts --key ID --unsigned DIRECTORY [options]

Signs a copy of an unsigned release of this checkout's version, and prints its directory. It uploads nothing.

  --key ID                    the signing key in your GnuPG keyring, by fingerprint or address
  --unsigned DIRECTORY        the result of \`npm run release -- --unsigned\`
  --keep DIRECTORY            another release, whose Debian packages stay in the APT repository; repeatable
  --earlier-key FINGERPRINT   a previous signing key, which may have signed the releases of --keep; repeatable
  --output DIRECTORY          a new directory (default: dist/archipelago-VERSION)
`;

/** A link could publish the keyring, and a package of another version could replace a published one. */
function unsignedFiles(directory: string, version: string): string[] {
  const entries = readdirSync(directory, { withFileTypes: true });
  const number = version.replaceAll('.', '\\.');
  const ownName = new RegExp(`^[a-z][a-z\\d_-]*[_-]${number}([_-][\\w-]+)?\\.(deb|whl|tgz|tar\\.gz|cdx\\.json)$`);
  const foreign = entries.find((entry) => !entry.isFile() || !ownName.test(entry.name));
  if (foreign !== undefined)
    throw new Error(`${join(directory, foreign.name)} is not a file of an unsigned release ${version}`);
  const names = entries.map(({ name }) => name);
  if (!names.some((name) => name.endsWith('.deb'))) throw new Error(`${directory} has no Debian package`);
  return names;
}

/** Returns the text to print. */
async function main(): Promise<string> {
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string };
  const { values } = parseArgs({
    options: {
      key: { type: 'string' },
      unsigned: { type: 'string' },
      keep: { type: 'string', multiple: true },
      'earlier-key': { type: 'string', multiple: true },
      output: { type: 'string', default: join(ROOT, 'dist', `archipelago-${version}`) },
      help: { type: 'boolean', short: 'h' },
    },
  });
  const { key, unsigned, keep, 'earlier-key': earlierKey } = values;
  if (values.help) return USAGE;
  if (key === undefined || unsigned === undefined) throw new Error('--key and --unsigned are required; see --help');
  requireTools(SIGNING_TOOLS);
  const output = resolve(values.output);
  const problems = new Problems();
  problems.requireNewOutput(output);
  const names = problems.attempt(() => unsignedFiles(unsigned, version)) ?? [];
  const plan = planSigning({ key, keep, earlierKey }, version, problems);
  problems.throwIfAny();
  const copy = (directory: string) => {
    for (const name of names) {
      copyFileSync(join(unsigned, name), join(directory, name));
      chmodSync(join(directory, name), 0o644);
    }
  };
  await writeRelease(output, ({ directory }) => [
    ['Copying the files', () => copy(directory)],
    ...signingSteps(directory, plan),
  ]);
  return `${output}\n`;
}

try {
  process.stdout.write(await main());
} catch (error) {
  process.stderr.write(`cannot sign the release: ${(error as Error).message}\n`);
  process.exitCode = 1;
}
