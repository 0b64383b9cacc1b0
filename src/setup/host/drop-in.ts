/**
 * The systemd drop-in for both units of a node: its required mounts and, unless it runs as root, its user and sandbox.
 */
import { chmodSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ArchipelagoError, frontUnitOf, UNIT_DIRECTORY, unitOf, writeAtomically } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { resolvedPath } from '../../daemon/layout.ts';
import type { SystemUser } from '../../daemon/users.ts';
import { diskCacheDirectory } from '../local/disk-cache.ts';
import { listeners } from '../local/ports.ts';
import { configuredFiles } from './configured-files.ts';

/** Sorts before the override.conf of `systemctl edit`. */
const FILE = '10-node.conf';
const FIRST_UNPRIVILEGED_PORT = 1024;

/**
 * Omitted on purpose: MemoryDenyWriteExecute breaks the JIT compiler, ProcSubset hides the boot id, and RemoveIPC would
 * delete a store in /dev/shm.
 */
const SANDBOX = `UMask=0077
NoNewPrivileges=yes
PrivateDevices=yes
ProtectClock=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
ProtectProc=invisible
LockPersonality=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service cachestat
SystemCallErrorNumber=EPERM`;

/** Returns true if a file changed. */
export function writeDropIns(config: NodeConfig, user: SystemUser): boolean {
  const text = dropInText(config, user);
  const files = [unitOf, frontUnitOf].map((unit) => join(UNIT_DIRECTORY, `${unit(config.name)}.service.d`, FILE));
  const outdated = files.filter((file) => !existsSync(file) || readFileSync(file, 'utf8') !== text);
  for (const file of outdated) {
    mkdirSync(dirname(file), { recursive: true });
    writeAtomically(file, text);
    chmodSync(file, 0o644);
  }
  return outdated.length > 0;
}

export function dropInText(config: NodeConfig, user: SystemUser): string {
  const directories = withTargets([
    config.dataDirectory,
    ...(config.store.kind === 'file' ? [config.store.directory] : []),
  ]);
  const lines = [
    `# Written by \`archipelago node enable ${config.name}\`, which replaces this file. ` +
      'Make changes with `systemctl edit`.',
    '[Unit]',
    `RequiresMountsFor=${directories.map(quotedPath).join(' ')}`,
    ...(user.uid === 0 ? [] : ['', '[Service]', ...confinement(config, user, directories)]),
  ];
  return `${lines.join('\n')}\n`;
}

function confinement(config: NodeConfig, user: SystemUser, directories: readonly string[]): string[] {
  const files = [config.nbd.socket, config.http.socket, config.objects?.accessLog ?? []].flat();
  // The disk cache is not among the required mounts, because the node must start without it.
  const written = [...directories, ...withTargets([files, diskCacheDirectory(config) ?? []].flat())];
  const used = [...written, ...withTargets(configuredFiles(config))];
  const anyBelow = (paths: readonly string[], ...roots: string[]) =>
    paths.some((path) => roots.some((root) => `${path}/`.startsWith(`${root}/`)));
  const hasLowPort = listeners(config).some(({ port }) => port > 0 && port < FIRST_UNPRIVILEGED_PORT);
  // CAP_SYS_NICE allows a higher I/O priority for the Raft log.
  const capabilities = ['CAP_SYS_NICE', ...(hasLowPort ? ['CAP_NET_BIND_SERVICE'] : [])].join(' ');
  return [
    `User=${user.name}`,
    '# systemd would give all of /run/archipelago to the user. The records of mapped volumes must stay with root.',
    'RuntimeDirectory=',
    'ExecStartPre=+/usr/bin/install -d -m 0700 /run/archipelago/mapped /run/archipelago/preparing',
    `ExecStartPre=+/usr/bin/install -d -m 1775 -g ${user.gid} /run/archipelago`,
    `CapabilityBoundingSet=${capabilities}`,
    `AmbientCapabilities=${capabilities}`,
    // Not `strict`: its ReadWritePaths would pin the store's mount, so the unit would keep a stale mount after a
    // remount.
    `ProtectSystem=${anyBelow(written, '/usr', '/etc', '/boot', '/efi') ? 'no' : 'full'}`,
    `ProtectHome=${anyBelow(used, '/home', '/root', '/run/user') ? 'no' : 'yes'}`,
    `PrivateTmp=${anyBelow(used, '/tmp', '/var/tmp') ? 'no' : 'yes'}`,
    SANDBOX,
  ];
}

/** Returns each path and its target after resolving symbolic links. */
export function withTargets(paths: readonly string[]): string[] {
  return [...new Set(paths.flatMap((path) => [path, resolvedPath(path)]))];
}

/** Throws for a path that a unit file cannot represent. */
function quotedPath(path: string): string {
  if (/\p{Cc}/u.test(path))
    throw new ArchipelagoError('invalid-argument', `the path ${JSON.stringify(path)} has a control character`);
  return `"${path.replace(/[\\"]/g, '\\$&').replaceAll('%', '%%')}"`;
}
