/** Tries the single sign-on of a node's configuration, also before the node has been restarted with it. */
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, type Clock, isSystemError } from '../../base/index.ts';
import { filesUrl } from '../../daemon/announced.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { AS_NODE_USER, error, unchecked, warning } from './findings.ts';

const LOCKED_OUT = 'Users without a key cannot sign in.';
const REMEDY = 'Correct `[files.oidc]` in node.toml, or the client at the provider.';

export async function checkSignOn(config: NodeConfig, env: NodeJS.ProcessEnv, clock: Clock): Promise<Finding[]> {
  const settings = config.files?.oidc;
  if (settings === undefined) return [];
  const [{ Provider }, { SetupError }] = await Promise.all([
    import('../../gateway/files/oidc/provider.ts'),
    import('../../gateway/files/oidc/failures.ts'),
  ]);
  const subject = `Single sign-on on node ${config.name}`;
  const provider = new Provider({ settings, clock, env });
  try {
    await provider.check();
    const redirectUri = new URL(filesUrl(config)!).href;
    const refusal = await provider.checkClient(redirectUri);
    // Some providers refuse a wrong redirect URI in the same way, and browsers may use another one.
    const remedy = `${REMEDY} The check has used the redirect URI ${redirectUri}.`;
    return refusal === null ? [] : [warning('objects', `${subject} fails: ${refusal}.`, LOCKED_OUT, remedy)];
  } catch (failure) {
    const { message, cause } = failure as Error;
    if (cause instanceof SetupError || cause instanceof ArchipelagoError)
      return isSystemError(cause.cause, 'EACCES')
        ? [unchecked('objects', subject, `${message}.`, AS_NODE_USER)]
        : [error('objects', `${subject} cannot work: ${message}.`, LOCKED_OUT, REMEDY)];
    const remedy = `${REMEDY} If the node has proxy variables or NODE_EXTRA_CA_CERTS, run this command with them.`;
    return [warning('objects', `${subject} fails from this shell: ${message}.`, LOCKED_OUT, remedy)];
  }
}
