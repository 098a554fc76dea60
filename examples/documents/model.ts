/** Stands for a model that takes long to load. */
export interface Model {
  embed(text: string): number[];
}

export function loadModel(): Model {
  console.log('loading the model');
  return { embed: (text) => [...'aeiou'].map((vowel) => text.split(vowel).length - 1) };
}
