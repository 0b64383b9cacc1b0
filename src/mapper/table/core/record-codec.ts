/**
 * A table's journal records as the store has them. They hold names, hashes, secrets and small objects, so an encrypted
 * store gets each record of `change.ts` sealed, under a name that has the table's id. The salt is random: a journal
 * position is written again after a failed append, so no nonce may derive from it.
 *
 * Invariant: a record is sealed once, before it is framed. The frame's checksum thus covers the ciphertext, and a
 * repeated append sends the same bytes. The store decides the form, never the record, so plaintext in an encrypted
 * store is `corrupt`.
 */
import { ArchipelagoError, hex16, type VolumeId } from '../../../base/index.ts';
import type { RecordCipher } from '../../../blocker/index.ts';
import type { KeysChange } from '../../core/types.ts';
import { decodeKeyChanges, encodeKeyChanges, type KeyChange } from './change.ts';
import { DAMAGE_HINT } from './page.ts';

/** The part of a store that determines the form of its records. */
export interface RecordStore {
  readonly cipher?: RecordCipher | undefined;
}

export class RecordCodec {
  private readonly cipher: RecordCipher | undefined;
  private readonly name: string;

  constructor({ cipher }: RecordStore, table: VolumeId) {
    this.cipher = cipher;
    this.name = `journal record ${hex16(table)}`;
  }

  /** Throws `invalid-argument` for a key that no page could hold. */
  encode(changes: readonly KeyChange[]): KeysChange {
    const plaintext = encodeKeyChanges(changes);
    return { kind: 'keys', bytes: this.cipher?.seal(this.name, plaintext) ?? plaintext, plaintext };
  }

  /** Throws `corrupt`. */
  decode({ bytes, plaintext }: KeysChange): KeyChange[] {
    return decodeKeyChanges(plaintext ?? this.unseal(bytes));
  }

  private unseal(bytes: Uint8Array): Uint8Array {
    try {
      return this.cipher?.unseal(this.name, bytes) ?? bytes;
    } catch (cause) {
      if (!(cause instanceof ArchipelagoError && cause.code === 'corrupt')) throw cause;
      const message = 'the object index is damaged: a record of its journal fails its authentication';
      throw new ArchipelagoError('corrupt', message, { cause, hint: DAMAGE_HINT });
    }
  }
}
