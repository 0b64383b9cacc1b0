/** Checks the protection of a node's NBD port, and its certificates. */
import type { X509Certificate } from 'node:crypto';
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, isLoopback } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { checkMutualTls } from '../../sockets/certificates.ts';
import { AS_NODE_USER, error, note, remedyOf, sentence, unchecked, warning } from './findings.ts';

const EXPIRY_WARNING_MS = 14 * 86_400_000;

export function checkNbdPort({ name, nbd: { listen, tls } }: NodeConfig, nowMs: number): Finding[] {
  if (tls === null) return listen === null || isLoopback(listen.host) ? [] : [unprotected(name, listen.port)];
  try {
    const { leaf, authorities } = checkMutualTls('nbd', tls);
    return [
      ...checkValidity(`The NBD certificate ${tls.certFile}`, leaf, nowMs),
      ...authorities.flatMap((each) => checkValidity(`A client authority in ${tls.clientCaFile}`, each, nowMs)),
    ];
  } catch (cause) {
    const failure = ArchipelagoError.from(cause, 'reading the NBD certificates');
    if (failure.code === 'forbidden')
      return [unchecked('nbd', `The NBD certificates of node ${name}`, sentence(failure.message), AS_NODE_USER)];
    const reason = 'A running node keeps its previous certificates, but the node cannot start again.';
    return [error('nbd', `Node ${name} ${failure.message}.`, reason, remedyOf(failure, 'Replace the files.'))];
  }
}

function unprotected(node: string, port: number): Finding {
  return note(
    'nbd',
    `Node ${node} serves NBD on port ${port} without TLS.`,
    'Every client that reaches the port can read and change all volumes, regardless of access grants.',
    'Unless the network is trusted, replace `insecure` in `[nbd]` of node.toml with `cert`, `key` and `clientCa`.',
  );
}

function checkValidity(subject: string, { validFromDate, validToDate }: X509Certificate, nowMs: number): Finding[] {
  const reason = 'Without a valid certificate, TLS clients cannot connect or reconnect.';
  const remedy = 'Replace the file. The node reloads it without a restart.';
  const [from, to] = [validFromDate.toISOString(), validToDate.toISOString()];
  const remainingMs = validToDate.getTime() - nowMs;
  if (nowMs < validFromDate.getTime()) return [error('nbd', `${subject} is not valid before ${from}.`, reason, remedy)];
  if (remainingMs < 0) return [error('nbd', `${subject} expired at ${to}.`, reason, remedy)];
  return remainingMs < EXPIRY_WARNING_MS ? [warning('nbd', `${subject} expires at ${to}.`, reason, remedy)] : [];
}
