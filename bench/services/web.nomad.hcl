# The benchmark's service for Nomad. Where mesozoo has the same setting, the value is its default.
variable "backendPath" { type = string }
variable "version" { type = string }
variable "count" { type = number }
variable "parallelism" { type = number }
variable "deadlineSeconds" { type = number }

job "web" {
  group "web" {
    count = var.count

    network {
      port "http" {}
    }
    update {
      max_parallel      = var.parallelism
      min_healthy_time  = "1s"
      healthy_deadline  = "${var.deadlineSeconds}s"
      progress_deadline = "0" # The first unhealthy allocation fails the deployment.
      auto_revert       = true
    }
    migrate {
      min_healthy_time = "1s"
    }
    restart {
      delay = "500ms"
    }
    ephemeral_disk {
      size = 10
    }

    task "web" {
      driver         = "raw_exec"
      kill_signal    = "SIGTERM"
      shutdown_delay = "1s"

      config {
        command = var.backendPath
      }
      env {
        VERSION = var.version
        PORT0   = "${NOMAD_PORT_http}"
      }
      resources {
        cpu    = 20
        memory = 32
      }
      logs {
        max_files     = 2
        max_file_size = 1
      }
      template {
        data        = "GREETING={{ with nomadVar \"nomad/jobs/web\" }}{{ .greeting }}{{ end }}"
        destination = "local/env"
        env         = true
        splay       = "5s" # Makes it unlikely that all instances restart at once.

        # By default, a change is rendered only after 5 s.
        wait {
          min = "10ms"
          max = "100ms"
        }
      }

      # A service inside the task is deregistered as soon as the task exits.
      service {
        name     = "web"
        provider = "nomad"
        port     = "http"
        tags = [
          "traefik.http.routers.web.rule=PathPrefix(`/`)",
          "traefik.http.routers.web.middlewares=retry",
          "traefik.http.middlewares.retry.retry.attempts=10",
          "traefik.http.middlewares.retry.retry.initialinterval=10ms",
          "traefik.http.middlewares.retry.retry.status=502-504",
          "traefik.http.services.web.loadbalancer.healthcheck.path=/health",
          "traefik.http.services.web.loadbalancer.healthcheck.interval=2s",
          "traefik.http.services.web.loadbalancer.healthcheck.unhealthyinterval=100ms",
        ]

        check {
          type     = "http"
          path     = "/health"
          interval = "1s" # The minimum.
          timeout  = "5s"
        }
      }
    }
  }
}
