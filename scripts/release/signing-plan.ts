/** The checks and steps that need the signing key. They must import no dependency: see `../sign-release.ts`. */
import { basename } from 'node:path';
import { writeAptRepository } from './apt-repository.ts';
import { verifiedPackages, writeChecksums } from './checksums.ts';
import type { Step } from './output.ts';
import type { Problems } from './problems.ts';
import { findSigningKey } from './signing.ts';

export const SIGNING_TOOLS = { 'apt-ftparchive': 'apt-utils', gpg: 'gnupg' };

interface SigningOptions {
  readonly key: string;
  readonly keep?: readonly string[] | undefined;
  readonly earlierKey?: readonly string[] | undefined;
}

export interface SigningPlan {
  readonly fingerprint: string;
  /** The paths of the Debian packages of other releases. */
  readonly keptPackages: readonly string[];
}

/** The result is valid only if there are no problems. */
export function planSigning(options: SigningOptions, version: string, problems: Problems): SigningPlan {
  const fingerprint = problems.attempt(() => findSigningKey(options.key));
  const earlierKeys = (options.earlierKey ?? []).map((each) => each.replaceAll(' ', '').toUpperCase());
  const trusted = [...(fingerprint ? [fingerprint] : []), ...earlierKeys];
  const keptPackages = (options.keep ?? []).flatMap(
    (release) => problems.attempt(() => verifiedPackages(release, trusted)) ?? [],
  );
  const names = keptPackages.map((path) => basename(path));
  for (const [index, name] of names.entries()) {
    if (name.includes(`_${version}_`)) problems.add(`--keep has ${name}: a published version must not change`);
    else if (names.indexOf(name) < index) problems.add(`--keep has ${name} twice`);
  }
  return { fingerprint: fingerprint ?? '', keptPackages };
}

export function signingSteps(directory: string, { fingerprint, keptPackages }: SigningPlan): Step[] {
  return [
    ['Signing the checksums', () => writeChecksums({ directory, fingerprint })],
    ['Signing the APT repository', () => writeAptRepository(directory, fingerprint, keptPackages)],
  ];
}
