/** Checks of systemd units that were copied to /etc, where no upgrade replaces them. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Finding } from '../../api/host/doctor.ts';
import type { Installation } from '../../base/index.ts';
import { quoted } from '../../terminal/text.ts';
import { readConfigFile } from './config-files.ts';
import { note, warning } from './findings.ts';

const PACKAGE_UNITS = '/lib/systemd/system';
const UNITS = [
  'archipelago@.service',
  'archipelago-front@.service',
  'archipelago-host.service',
  'archipelago-map@.service',
  'archipelago.slice',
];
const WRONG_ORDER = 'Without it, the node does not start and stop in the right order, and a shutdown can lose writes.';
/** Units that the node's unit depends on, each with the consequence of its absence. */
const REQUIRED: Readonly<Record<string, string>> = {
  'archipelago-front@.service': WRONG_ORDER,
  'archipelago-host.service': WRONG_ORDER,
  'archipelago.slice': 'Without it, busy guests delay Raft and the I/O of other guests.',
};

export function checkUnits({ kind, directory }: Installation, copies: string, packageUnits = PACKAGE_UNITS): Finding[] {
  const hasCopies = existsSync(join(copies, 'archipelago@.service'));
  return UNITS.flatMap((unit) => {
    const copy = join(copies, unit);
    const shipped = kind === 'deb' ? join(packageUnits, unit) : join(directory, 'systemd', unit);
    const replace = kind === 'deb' ? `rm ${quoted(copy)}` : `cp ${quoted(shipped)} ${quoted(copy)}`;
    const remedy =
      `Run \`${replace}\` and \`systemctl daemon-reload\`, then restart the node. ` +
      'Keep your own settings in a drop-in (`systemctl edit`).';
    if (!existsSync(copy)) {
      const consequence = REQUIRED[unit];
      if (kind === 'deb' || !hasCopies || consequence === undefined) return [];
      return warning('units', `The unit ${unit} is not installed.`, consequence, remedy);
    }
    const [actual, expected] = [settingsOf(copy), settingsOf(shipped)];
    // A masked unit is a link to /dev/null.
    if (actual.length === 0) return [];
    const differing = [...new Set(expected.filter((setting) => !actual.includes(setting)).map(keyOf))];
    const missing = differing.filter((key) => !actual.some((setting) => keyOf(setting) === key));
    const overrides = kind === 'deb' ? ", and it overrides the package's unit" : '';
    const reason = `An upgrade does not replace this copy${overrides}.`;
    if (missing.length > 0)
      return warning('units', `The unit ${copy} is outdated: it lacks ${missing.join(', ')}.`, reason, remedy);
    return differing.length === 0
      ? []
      : note('units', `The unit ${copy} differs from the shipped one in ${differing.join(', ')}.`, reason, remedy);
  });
}

/** Returns the KEY=VALUE lines of a unit file. */
function settingsOf(file: string): string[] {
  return readConfigFile(file)
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => /^\w+=/.test(line));
}

function keyOf(setting: string): string {
  return setting.slice(0, setting.indexOf('='));
}
