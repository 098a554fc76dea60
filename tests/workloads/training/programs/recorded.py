"""The example's training, with slow steps and a journal."""

import journal  # First: it detects an earlier attempt, which could end while torch loads.

import time

import example


class Model(example.Model):
    def on_train_start(self):
        journal.record("start", self.global_step)

    def on_train_batch_start(self, *_):
        journal.record_step(self.global_step)
        self.trainer.should_stop = self.trainer.strategy.broadcast(journal.should_finish())

    def on_before_backward(self, _):
        # A signal nearly always finds the other rank waiting for this one's gradients.
        if journal.rank == 0:
            time.sleep(0.5)


class Saver(example.SaveAndRequeue):
    def handle_warning(self, *_):
        super().handle_warning()
        journal.record_warning()

    def save(self, trainer):
        super().save(trainer)
        if trainer.is_global_zero:
            journal.record("save", trainer.global_step)


example.fit(Model(), Saver(journal.directory / "last.ckpt"), steps=100_000)
journal.record("end")
