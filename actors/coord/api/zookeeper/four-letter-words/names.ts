/** ZooKeeper's four-letter words, as `FourLetterCommands` lists them. */

export const fourLetterWords = [
  'conf',
  'cons',
  'crst',
  'dirs',
  'dump',
  'envi',
  'hash',
  'isro',
  'mntr',
  'ruok',
  'srst',
  'srvr',
  'stat',
  'wchc',
  'wchp',
  'wchs',
] as const;

export type FourLetterWord = (typeof fourLetterWords)[number];

/** Checked on the first four bytes of a connection, which otherwise are a frame length. */
export function isFourLetterWord(text: string): text is FourLetterWord {
  return (fourLetterWords as readonly string[]).includes(text);
}
