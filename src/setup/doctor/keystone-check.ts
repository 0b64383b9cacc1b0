/** Tries the Keystone of a node's configuration, also before the node has been restarted with it. */
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, type Clock, isSystemError } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { KeystoneClient } from '../../services/keystone/client.ts';
import { AS_NODE_USER, error, unchecked, warning } from './findings.ts';

const LOCKED_OUT = 'Requests with a Keystone token get 503.';
const REMEDY = 'Check Keystone, and `[objects.keystone]` in node.toml.';

export async function checkKeystone(config: NodeConfig, env: NodeJS.ProcessEnv, clock: Clock): Promise<Finding[]> {
  const settings = config.objects?.keystone;
  if (settings === undefined) return [];
  const subject = `Keystone for node ${config.name}`;
  try {
    await new KeystoneClient({ settings, env, clock }).check();
    return [];
  } catch (failure) {
    const { message, cause } = failure as Error;
    if (cause instanceof ArchipelagoError)
      return isSystemError(cause.cause, 'EACCES')
        ? [unchecked('objects', subject, `${message}.`, AS_NODE_USER)]
        : [error('objects', `${subject} cannot work: ${message}.`, LOCKED_OUT, REMEDY)];
    const remedy = `${REMEDY} If the node has proxy variables or NODE_EXTRA_CA_CERTS, run this command with them.`;
    return [warning('objects', `${subject} fails from this shell: ${message}.`, LOCKED_OUT, remedy)];
  }
}
