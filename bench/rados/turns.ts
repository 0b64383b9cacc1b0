/** The length of each case. */
export interface Turns {
  /** The duration of one fio run. */
  readonly seconds: number;
  /** The number of alternating runs. Their median counts. */
  readonly turns: number;
  /** The number of owner kills. */
  readonly runs: number;
}
