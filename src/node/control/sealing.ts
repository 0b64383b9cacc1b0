/** Seals the files of a node with an encrypted store, once the cluster has reached the level for that. */
import { type ArchipelagoError, retryUntil } from '../../base/index.ts';
import { cipherOf } from '../../crypto/sealed-file.ts';
import { systemClock } from '../../daemon/clock.ts';
import { sealIdentity } from '../../net/index.ts';
import { sealLocalBases } from '../../recovery/registry-backup/local-bases.ts';
import type { Components } from './components.ts';

const RETRY_MS = 5000;

export function sealFilesAtLevel(node: Components): void {
  const { keys, registry, log } = node;
  let hasBegun = false;
  let reported = '';
  const retryOn = ({ message }: ArchipelagoError) => {
    if (message !== reported) log.error({ error: message }, "the node's files are not sealed yet; retrying");
    reported = message;
    return true;
  };
  const check = () => {
    if (hasBegun || !keys.sealsAt(registry.level)) return;
    hasBegun = true;
    void retryUntil({ clock: systemClock, timeoutMs: Infinity, intervalMs: RETRY_MS, retryOn }, () => sealFiles(node));
  };
  registry.onChange(check);
  check();
}

/** Each step is atomic or resumable, and skips what is sealed. Every start repeats them. */
async function sealFiles({ config, keys, home, services, raftStorage, log }: Components): Promise<void> {
  const key = await keys.nodeKey();
  await home.expectInPlace();
  await sealIdentity(config.identityFile, key);
  await services.backupKeys.keyring.sealAll();
  await raftStorage.seal(cipherOf(key));
  await sealLocalBases(config, key);
  log.info({}, "the node's files are sealed");
}
