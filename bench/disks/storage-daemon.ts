/** The command line of qemu-storage-daemon as an NBD server for one disk. */

export const EXPORT = 'disk';

export function storageDaemonCommand(blockdev: string, socket: string) {
  return [
    'qemu-storage-daemon',
    ...['--blockdev', `node-name=${EXPORT},${blockdev}`],
    ...['--nbd-server', `addr.type=unix,addr.path=${socket}`],
    ...['--export', `type=nbd,id=${EXPORT},node-name=${EXPORT},writable=on`],
  ] as const;
}
