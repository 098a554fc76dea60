import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FrameDecoder } from './framing.ts';
import { JuteReader, JuteWriter } from './jute.ts';

test('frames stay readable after later input, however it was chunked, and each ends at its own length', async () => {
  await fc.assert(
    fc.property(fc.array(fc.string()), fc.integer({ min: 1, max: 80 }), (texts, pieceBytes) => {
      const writer = new JuteWriter();
      for (const text of texts) {
        writer.begin();
        writer.string(text);
        writer.end();
      }
      const bytes = writer.take();
      const framing = new FrameDecoder();
      const frames: JuteReader[] = [];
      for (let at = 0; at < bytes.length; at += pieceBytes) {
        framing.push(bytes.subarray(at, at + pieceBytes));
        for (let next = framing.next(1000); next instanceof JuteReader; next = framing.next(1000))
          frames.push(next);
      }
      expect(frames.map((frame) => frame.string())).toEqual(texts);
      for (const frame of frames) expect(() => frame.bool()).toThrow('is truncated');
    }),
  );
});
