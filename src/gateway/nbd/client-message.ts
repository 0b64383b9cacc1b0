/**
 * The text of an error as an NBD client gets it. Errors of the store name its files, which only the log should show.
 */
import type { ArchipelagoError } from '../../base/index.ts';

const HOST_PATH = /(?<=^|[\s'"])\/[^\s'":,]+\/[^\s'":,]+/g;

export function clientMessage({ message }: ArchipelagoError): string {
  return message.replace(HOST_PATH, '<store>');
}
