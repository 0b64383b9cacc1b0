/** Warns of a node that must encrypt its store without the native cipher. */
import type { Finding } from '../../api/host/doctor.ts';
import { type Installation, installation } from '../../base/index.ts';
import { installedCipher } from '../../blocker/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { quoted } from '../../terminal/text.ts';
import { warning } from './findings.ts';
import type { Remedies } from './remedies.ts';

/** The node is assumed to run from the installation of this command. */
export function checkCipher({ name, store }: NodeConfig, remedies: Remedies): Finding[] {
  if (keyFileOf(store) === undefined) return [];
  const { fallbackReason } = installedCipher();
  if (fallbackReason === null) return [];
  return [
    warning(
      'store',
      `Encryption is slow on node ${name}, because the native cipher does not load: ${fallbackReason}.`,
      'The portable cipher stores the same bytes, but takes many times the CPU time.',
      `${howToInstall(installation())}. Then restart the node: ${remedies.restart(name)}.`,
    ),
  ];
}

function howToInstall({ kind, directory }: Installation): string {
  if (kind === 'deb') return 'Install the package again';
  return `With a C compiler installed, run \`npm --prefix ${quoted(directory)} run build:cipher\``;
}
