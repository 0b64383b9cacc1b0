import { describe } from 'vitest';
import { portableCipher } from '../../../src/blocker/encryption/xts.ts';
import { cipherContract } from './ciphers.ts';

describe('the portable cipher', () => cipherContract(() => portableCipher));
