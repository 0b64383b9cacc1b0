import { existsSync } from 'node:fs';
import { findKeyring } from '../../blocker/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { keyFileOf } from '../../daemon/store-key.ts';

/** Returns the other files that a node reads: secrets, certificates, keys, and Ceph's configuration and keyring. */
export function configuredFiles({ http, nbd, objects, files: page, store }: NodeConfig): string[] {
  const tls = [http.listen?.tls, objects?.tls, nbd.tls].flatMap((files) =>
    files ? [files.certFile, files.keyFile] : [],
  );
  tls.push(...[nbd.tls?.clientCaFile, nbd.tls?.crlFile].flatMap((file) => file ?? []));
  const secrets = http.listen === null || http.tokenFile === null ? [] : [http.tokenFile];
  secrets.push(...[keyFileOf(store) ?? []].flat());
  if (page?.oidc?.clientSecretFile) secrets.push(page.oidc.clientSecretFile);
  if (page?.oidc?.caFile) tls.push(page.oidc.caFile);
  if (objects?.keystone?.caFile) tls.push(objects.keystone.caFile);
  if (store.kind !== 'rados') return [...secrets, ...tls];
  const keyring = existsSync(store.cephConf)
    ? findKeyring(store.cephConf, store.client.replace(/^client\./, ''))
    : null;
  return [...secrets, ...tls, store.cephConf, ...(keyring === null ? [] : [keyring])];
}
