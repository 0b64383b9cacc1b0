/** Opens and prepares a target in a job process, with the keys of its node. */
import { AdminClient } from '../../api/client/client.ts';
import type { ClusterContext } from '../../backup/context.ts';
import { prepareForBackup } from '../../backup/identity.ts';
import { noncurrentVersionWarnings } from '../../backup/noncurrent-versions.ts';
import { hasCode } from '../../backup/target/errors.ts';
import { INCOMPLETE, randomId } from '../../backup/target/format.ts';
import { type Target, withTarget } from '../../backup/target/target.ts';
import type { TransportOptions } from '../../backup/target/transport.ts';
import { targetWarnings } from '../../backup/target-warnings.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { parseKey } from '../../crypto/key-file.ts';
import { MasterKey } from '../../crypto/master-key.ts';
import { Keyring } from './keyring.ts';
import { KnownSlots } from './known-slots.ts';
import type { Preparation, PreparedTarget, TargetCall } from './methods.ts';
import { checkLocation, checkTarget, explainFailure } from './target-checks.ts';

export async function withNodeTarget<Result>(
  call: TargetCall,
  options: TransportOptions & { readonly signal: AbortSignal },
  work: (context: ClusterContext) => Promise<Result>,
): Promise<Result> {
  const { clock, signal } = options;
  const { location, access, encrypted, key } = call.target;
  try {
    const keyring = keyringOf(call);
    const keys = {
      key: key === undefined ? undefined : parseKey(Buffer.from(key, 'base64'), 'the key'),
      readKeyFile: (path: string) => keyring.read(path),
      keyring: () => keyring.readAll(),
      mustBeEncrypted: encrypted,
      knownSlots: new KnownSlots(call.node.keysDirectory).list,
    };
    await checkLocation(location);
    return await withTarget(location, { ...access, ...options, ...keys }, async (target) => {
      await checkTarget(target, call.target);
      await rememberSlots(call, target);
      return work({ target, clock, signal, client: new AdminClient(call.node.adminSocket, clock) });
    });
  } catch (error) {
    throw explainFailure(error, call);
  }
}

function keyringOf({ node: { keysDirectory, sealingKey = '' } }: TargetCall): Keyring {
  return new Keyring(keysDirectory, async () => MasterKey.parse(Buffer.from(sealingKey)) ?? undefined);
}

async function rememberSlots({ node }: TargetCall, { identity }: Target): Promise<void> {
  if (identity.id !== null) await new KnownSlots(node.keysDirectory).add(identity.id, identity.acceptedSlots);
}

/** Makes a target usable for the schedules of this node. */
export async function prepareNodeTarget(
  call: TargetCall & Preparation,
  context: ClusterContext,
): Promise<PreparedTarget> {
  const { target } = context;
  if (call.mustExist && target.identity.isEmpty)
    throw new ArchipelagoError('not-found', `there is no backup target at ${target.name}`, {
      hint: 'check that its file system is mounted; to start a new target there, run `archipelago backup init`',
    });
  const id = await (call.isForBackups ? prepareForBackup(context, call) : target.identity.initialize());
  const lackOfSpace = await probeTarget(target).then(
    () => [],
    (error: unknown) => {
      if (!call.mayBeFull || !hasCode(error, 'no-space')) throw error;
      return [`${error.message}, so it may get no new runs; ${error.hint}`];
    },
  );
  await rememberSlots(call, target);
  const { master, defects, keyWarnings } = target.identity;
  if (master !== null) await keyringOf(call).add(master);
  const warnings =
    call.target.id === undefined
      ? [...(await targetWarnings(context)), ...(await noncurrentVersionWarnings(target))]
      : [];
  return { id, isEncrypted: target.isEncrypted, warnings: [...defects, ...keyWarnings, ...warnings, ...lackOfSpace] };
}

/** Throws unless this process can write to the target. */
export async function probeTarget(target: Target): Promise<void> {
  const id = await target.identity.initialize();
  const probe = `${INCOMPLETE}/${randomId()}`;
  await target.write(probe, Buffer.from(id));
  await target.remove(probe);
}
