/** Runs the Python tests of the OpenStack drivers in Debian 13, where the drivers are installed from their packages. */
import { linkSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { buildDriverPackages } from '../../../scripts/package/openstack.ts';
import { temporaryDirectory } from './clients.ts';
import { SCRIPTS } from './host.ts';
import { type Ended, runBeside } from './processes.ts';

/** For `requireTools`, with the variant. */
export const OPENSTACK_TOOLS = ['root', 'mmdebstrap', 'apt-ftparchive', 'ip', 'dpkg-deb'];

const ROOT = join(import.meta.dirname, '../../..');

/**
 * The script starts in test/e2e/openstack/python, and finds the wheel and the Debian package in /opt/packages.
 * `sockets` maps paths below its /tmp to Unix sockets of this host.
 */
export function runWithOpenStack(
  variant: 'openstack' | 'openstack-cloud',
  script: string,
  sockets: Readonly<Record<string, string>> = {},
): Promise<Ended> {
  const scratch = temporaryDirectory();
  for (const [path, socket] of Object.entries(sockets)) {
    mkdirSync(dirname(join(scratch, 'tmp', path)), { recursive: true });
    linkSync(socket, join(scratch, 'tmp', path));
  }
  const output = join(scratch, 'checkout/changes/packages');
  mkdirSync(output, { recursive: true });
  const { version } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { version: string };
  buildDriverPackages({ root: ROOT, scratch: temporaryDirectory(), output, version, date: new Date() });
  const encryption = `ARCHIPELAGO_TEST_ENCRYPTION=${process.env['ARCHIPELAGO_TEST_ENCRYPTION'] ?? ''}`;
  const command = ['env', encryption, 'bash', '-ec', `cd test/e2e/openstack/python\n${script}`];
  return runBeside(join(SCRIPTS, 'in-root'), [variant, scratch, ...command]);
}
