/** The error text that is sent to NBD clients. Store errors contain host paths, which must appear only in the log. */
import type { ArchipelagoError } from '../../base/index.ts';

const HOST_PATH = /(?<=^|[\s'"])\/[^\s'":,]+\/[^\s'":,]+/g;

export function clientMessage({ message }: ArchipelagoError): string {
  return message.replace(HOST_PATH, '<store>');
}
